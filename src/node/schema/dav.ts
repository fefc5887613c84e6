import { z } from "zod";
import { address } from "./fields.js";

/** The section `dav`. */
export const davSchema = z.strictObject({
  listen: address.describe("Where WebDAV clients connect. People's computers try port 443."),
  certificate: z
    .string()
    .min(1)
    .optional()
    .describe(
      "The certificate that clients see, a file: of one name for all nodes, which their computers trust. Not the cluster's own. " +
        "Read again when it changes.",
    ),
  key: z.string().min(1).optional().describe("Its key, a file."),
});
