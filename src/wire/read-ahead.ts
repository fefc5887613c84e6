/** Pieces of a file that are asked for at a time. */
const AHEAD = 4;

/** What `read` gives between two offsets, `step` bytes at a time, with the next pieces on their way. */
export async function* readAhead(
  from: number,
  to: number,
  step: number,
  read: (offset: number, length: number) => Promise<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const window: Promise<Uint8Array>[] = [];
  for (let at = from; at < to; at += step) {
    const next = read(at, Math.min(step, to - at));
    // A reader that stops early leaves pieces that are not awaited.
    next.catch(() => undefined);
    if (window.push(next) === AHEAD) yield await (window.shift() as Promise<Uint8Array>);
  }
  for (const piece of window) yield await piece;
}
