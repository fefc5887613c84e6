import { createHash } from "node:crypto";
import { readdirSync, rmSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { errnoOf } from "../../wire/errno.js";

/** The number of a process means something on its own host alone, and a directory may be mounted by several. */
const OF_THIS_HOST = `.holdfast-${createHash("sha256").update(hostname()).digest("hex").slice(0, 8)}-`;
const PART = new RegExp(`^\\${OF_THIS_HOST}(\\d+)-\\w+-\\d+\\.part$`);
/** Two processes may have the same number, one after the other. */
const STARTED = Date.now().toString(36);
let parts = 0;
const swept = new Set<string>();

/**
 * The path under which a download grows in this directory. It is short, for the target's own name may be as long as a name can be.
 * What killed downloads have left there is removed first: it may be what takes the room.
 */
export function newPart(directory: string): string {
  if (!swept.has(directory)) sweep(directory);
  swept.add(directory);
  return join(directory, `${OF_THIS_HOST}${process.pid}-${STARTED}-${++parts}.part`);
}

function sweep(directory: string): void {
  try {
    for (const name of readdirSync(directory)) {
      const pid = PART.exec(name)?.[1];
      if (pid !== undefined && hasEnded(Number(pid))) rmSync(join(directory, name), { force: true });
    }
  } catch {
    // A directory that cannot be listed or tidied may still take the download.
  }
}

function hasEnded(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return false;
  } catch (error) {
    return errnoOf(error) === "ESRCH";
  }
}
