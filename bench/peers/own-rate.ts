import {
  closeSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { secondsSince } from "./waiting.js";

/**
 * Files a second that one program creates, reads, renames and deletes in a new directory of a mount, with an fsync after each
 * change. No server on that mount can be faster with the same promise.
 */
export function ownRates(directory: string, count: number): number[] {
  mkdirSync(directory);
  const fd = openSync(directory, "r");
  const synced = (change: (path: string) => void) => (path: string) => {
    change(path);
    fsyncSync(fd);
  };
  const steps = [
    synced((path) => writeFileSync(path, "x".repeat(4096), { flag: "wx", flush: true })),
    (path: string) => void readFileSync(path),
    synced((path) => renameSync(path, `${path}.old`)),
    synced((path) => unlinkSync(`${path}.old`)),
  ];
  try {
    return steps.map((step) => {
      const began = performance.now();
      for (let n = 0; n < count; n++) step(join(directory, String(n)));
      return count / secondsSince(began);
    });
  } finally {
    closeSync(fd);
  }
}
