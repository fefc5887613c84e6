import type { ServerResponse } from "node:http";
import { finished } from "node:stream/promises";
import { doneWith } from "../../wire/piece.js";

/**
 * Sends a response whose body comes in parts. The status waits for the first part, so an error until then is still told.
 * The buffer of a part is reused once the socket has sent it.
 */
export async function stream(
  response: ServerResponse,
  status: number,
  headers: Readonly<Record<string, string | number>>,
  parts: AsyncGenerator<string | Uint8Array>,
): Promise<void> {
  let next = await parts.next();
  response.writeHead(status, headers);
  let onBroken: (error: unknown) => void = () => {};
  let broken: unknown = null;
  const ended = finished(response);
  // A write to a closed connection never calls back.
  ended.catch((error: unknown) => onBroken((broken = error)));
  const send = (part: string | Uint8Array) =>
    new Promise<void>((resolve, reject) => {
      onBroken = reject;
      if (broken === null) response.write(part, (error) => (error ? reject(error) : resolve()));
      else onBroken(broken);
    });
  try {
    for (; next.done !== true; next = await parts.next()) {
      await send(next.value);
      if (typeof next.value !== "string") doneWith(next.value);
    }
  } catch (error) {
    response.destroy();
    await parts.return(undefined);
    throw error;
  }
  response.end();
  await ended;
}
