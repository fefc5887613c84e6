import { realpath } from "node:fs/promises";
import { basename, dirname, join } from "node:path";

/** An absolute path without symbolic links. Its end need not exist yet. */
export function realPathOf(path: string): Promise<string> {
  return realpath(path).catch(async () =>
    path === dirname(path) ? path : join(await realPathOf(dirname(path)), basename(path)),
  );
}
