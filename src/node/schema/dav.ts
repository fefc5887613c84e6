import { z } from "zod";
import { parseNetwork } from "../../protocols/webdav/origin.js";
import { address } from "./fields.js";

function isOrigin(text: string): boolean {
  return URL.canParse(text) && new URL(text).origin === text;
}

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
  pathPrefix: z
    .string()
    .regex(/^(\/(?!\.\.?(\/|$))[\w.~-]+)*\/?$/, "a path such as /files, of letters, digits and . _ ~ -")
    .optional()
    .describe(
      "The shares are below this path, such as `/files`, for a reverse proxy that passes the path on unchanged. The same on all nodes.",
    ),
  trustedProxies: z
    .array(
      z
        .string()
        .refine((text) => parseNetwork(text) !== null, "an IP address, or a network such as 10.0.0.0/24"),
    )
    .optional()
    .describe(
      "Addresses or networks of reverse proxies whose `X-Forwarded-For` and `X-Forwarded-Host` count.",
    ),
  corsOrigins: z
    .array(
      z
        .string()
        .refine(isOrigin, "an origin as browsers send it, such as https://app.example.org, without a path"),
    )
    .optional()
    .describe(
      "Origins of web apps that may use the shares from a browser (CORS), such as `https://app.example.org`.",
    ),
});
