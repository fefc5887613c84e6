import { z } from "zod";
import { NODE_NAME, NODE_NAME_WORDS, parseAddress } from "../../wire/address.js";
import { limits } from "../../wire/limits.js";
import { parseNetwork } from "../../wire/networks.js";
import { parseSid } from "../../wire/sid.js";
import { networkProblem } from "../../wire/typed-values.js";

export const name = z.string().regex(NODE_NAME, NODE_NAME_WORDS);
export const address = z.string().refine((text) => parseAddress(text) !== null, "host:port, port 0 to 65535");
export const network = z
  .string()
  .superRefine(unless((text) => (parseNetwork(text) ? "" : networkProblem(text))));

/** A check from a function that says what is wrong with a text, or nothing. */
export function unless(
  problemOf: (text: string) => string,
): (text: string, context: z.RefinementCtx) => void {
  return (text, context) => {
    const message = problemOf(text);
    if (message !== "") context.addIssue({ code: "custom", message, input: text });
  };
}

/** A principal, `group:NAME`, `group:SID` or `sid:SID`. The domain's names are not taken: they would need its controller at each start. */
export const principalEntry = z
  .string()
  .min(1)
  .max(limits.labelBytesMax)
  .refine(
    (text) => !/^group:.*[\\@]/s.test(text),
    "a domain's group by its SID, which `holdfast domain sid NAME` prints",
  )
  .refine(
    (text) => !/^(sid:|group:S-1-)/.test(text) || parseSid(text.replace(/^\w+:/, "")) !== null,
    "a SID such as S-1-5-21-1-2-3-1104 after the colon",
  );

/** One value, or a list of them. `expected` is the error's text for anything else. */
export const oneOrMore = (one: z.ZodType<string>, expected: string) =>
  z.union([one, z.array(one).min(1)], expected);
