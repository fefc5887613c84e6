import { z } from "zod";
import { address, network } from "./fields.js";

function isOrigin(text: string): boolean {
  return URL.canParse(text) && new URL(text).origin === text;
}

/** The section `dav`. */
export const davSchema = z.strictObject({
  listen: address.describe("The WebDAV listen address. Desktop clients default to port 443."),
  certificate: z
    .string()
    .min(1)
    .optional()
    .describe(
      "The certificate file that clients see: one name for all nodes, trusted by the clients. `init` uses the node's own certificate. " +
        "Reloaded when it changes.",
    ),
  key: z.string().min(1).optional().describe("Its private key file."),
  pathPrefix: z
    .string()
    .regex(/^(\/(?!\.\.?(\/|$))[\w.~-]+)*\/?$/, "a path such as /files, of letters, digits and . _ ~ -")
    .optional()
    .describe(
      "The URL prefix of the shares, such as `/files`, for a reverse proxy that forwards the path unchanged. The same on all nodes.",
    ),
  trustedProxies: z
    .array(network)
    .optional()
    .describe(
      "Addresses or networks of reverse proxies whose `X-Forwarded-For`, `X-Forwarded-Host` and `X-Forwarded-Proto` are trusted.",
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
