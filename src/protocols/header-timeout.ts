import type { Server } from "node:http";

/**
 * Gives clients of an HTTP server that is handed its connections `timeoutMs` for the headers of a request. Node starts that
 * check at the event "listening", which such a server never has. `server.close()` ends it.
 */
export function enforceHeaderTimeout(server: Server, timeoutMs: number): void {
  Object.assign(server, { headersTimeout: timeoutMs, connectionsCheckingInterval: Math.ceil(timeoutMs / 4) });
  server.emit("listening");
}
