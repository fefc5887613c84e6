import { z } from "zod";
import { address } from "./fields.js";

/** The section `smb`. */
export const smbSchema = z.strictObject({
  listen: address.describe(
    "Where SMB clients connect. Most know port 445 only, which wants the right to listen below 1024.",
  ),
  encrypt: z.boolean().default(false).describe("Refuses clients that do not encrypt."),
});
