import type { IncomingMessage, ServerResponse } from "node:http";

/** Response headers that WebDAV clients read, beyond those that every script may. */
const EXPOSED = "accept-ranges, allow, content-range, dav, etag, lock-token, retry-after, www-authenticate";
const PREFLIGHT_SECONDS = 600;

/** Lets scripts from the listed origins use the shares (Fetch standard, "CORS protocol"). Others get no CORS header. */
export function allowOrigins(
  origins: readonly string[],
  methods: string,
  { method, headers }: IncomingMessage,
  response: ServerResponse,
): void {
  if (origins.length === 0) return;
  response.setHeader("vary", "origin");
  if (headers.origin === undefined || !origins.includes(headers.origin)) return;
  response.setHeader("access-control-allow-origin", headers.origin);
  response.setHeader("access-control-allow-credentials", "true");
  response.setHeader("access-control-expose-headers", EXPOSED);
  if (method !== "OPTIONS") return;
  response.setHeader("access-control-allow-methods", methods);
  response.setHeader("access-control-allow-headers", headers["access-control-request-headers"] ?? "");
  response.setHeader("access-control-max-age", PREFLIGHT_SECONDS);
}
