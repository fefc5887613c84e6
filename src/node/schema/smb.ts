import { z } from "zod";
import { address } from "./fields.js";

/** YAML reads 2.1 and 3.0 as numbers. */
const dialectText = (value: unknown) =>
  value === 3 ? "3.0" : typeof value === "number" ? String(value) : value;

/** The section `smb`. */
export const smbSchema = z.strictObject({
  listen: address.describe(
    "Where SMB clients connect. Most know port 445 only, which wants the right to listen below 1024.",
  ),
  encrypt: z.boolean().default(false).describe("Refuses clients that do not encrypt, and with them SMB 2.x."),
  minDialect: z
    .preprocess(dialectText, z.enum(["2.0.2", "2.1", "3.0", "3.0.2", "3.1.1"]))
    .default("2.0.2")
    .describe("The oldest SMB dialect that clients may use."),
  multichannel: z
    .boolean()
    .default(true)
    .describe(
      "Announces multichannel, and tells clients the node's address. Turn it off behind address translation, where they cannot reach that address.",
    ),
});
