import type { ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";

/** Sends a response whose body comes in parts. The status waits for the first part, so an error until then is still told. */
export async function stream(
  response: ServerResponse,
  status: number,
  headers: Readonly<Record<string, string | number>>,
  parts: AsyncGenerator<string | Uint8Array>,
): Promise<void> {
  const first = await parts.next();
  response.writeHead(status, headers);
  if (first.done !== true) response.write(first.value);
  await pipeline(Readable.from(parts, { objectMode: false }), response);
}
