import { z } from "zod";
import { address } from "./fields.js";

/** YAML reads 2.1 and 3.0 as numbers. */
const dialectText = (value: unknown) =>
  value === 3 ? "3.0" : typeof value === "number" ? String(value) : value;

/** The section `smb`. */
export const smbSchema = z.strictObject({
  listen: address.describe(
    "The SMB listen address. Most clients support only port 445, which requires CAP_NET_BIND_SERVICE.",
  ),
  encrypt: z.boolean().default(false).describe("Rejects clients that do not encrypt, and with them SMB 2.x."),
  minDialect: z
    .preprocess(dialectText, z.enum(["2.0.2", "2.1", "3.0", "3.0.2", "3.1.1"]))
    .default("2.0.2")
    .describe("The oldest SMB dialect that clients may use. Default: `2.0.2`."),
  multichannel: z
    .boolean()
    .default(true)
    .describe(
      "Announces multichannel, and advertises the node's address to clients. Turn it off behind NAT, where they cannot reach that address.",
    ),
});
