import { connect } from "node:net";
import { text } from "node:stream/consumers";

/** Sends one request to a socket-activated unit, which has the privilege that the node lacks. Resolves with the response or the error. */
export function askUnit(path: string, request: string, timeoutMs: number): Promise<string> {
  const connection = connect({ path, timeout: timeoutMs });
  connection.on("timeout", () => connection.destroy(new Error(`no response in ${timeoutMs} ms`)));
  return text(connection.end(request)).catch((error: Error) => error.message);
}
