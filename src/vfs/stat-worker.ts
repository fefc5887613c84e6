/**
 * The other thread of `StatThread`. It calls the kernel without going through the event loop, which costs a
 * third of what the same calls cost there, and holds up no other call, however long the share takes to
 * respond.
 */
import { type BigIntStats, closeSync, fstatSync, lstatSync, openSync } from "node:fs";
import { parentPort } from "node:worker_threads";
import type { VfsStat } from "./api.js";
import { extendedAttributes } from "./extended-attributes.js";
import { inodeMetadata, withDosInfo } from "./metadata.js";
import { PIN_FLAGS, PINS_MAX } from "./posix-calls.js";
import { isGone } from "./posix-errors.js";
import { readLabelsSync, withPosix } from "./posix-labels.js";
import { toVfsStat } from "./posix-stat.js";
import { isServed } from "./served-names.js";
import type { StatResponse, StatQuestion } from "./stat-thread.js";

parentPort?.on("message", (question: StatQuestion) => void statAll(question));

async function statAll({ directory, names, device, readsSamba, posix }: StatQuestion): Promise<void> {
  const metadata = await inodeMetadata(readsSamba);
  const system = await extendedAttributes();
  const describe: Describe = (name, found) => {
    if (!isServed(found, posix) || found.dev !== device) return null;
    const plain = toVfsStat(found);
    if (!found.isFile() && !found.isDirectory()) return withPosix(plain, found, {});
    const stat = metadata ? withDosInfo(plain, metadata.read(name, posix ? "pinned" : "entry")) : plain;
    return posix ? withPosix(stat, found, readLabelsSync(system, name)) : stat;
  };
  const stats = names.map((entry) => {
    const name = `${directory}/${entry}`;
    try {
      return posix ? pinned(name, describe) : describe(name, lstatSync(name, { bigint: true }));
    } catch {
      return null;
    }
  });
  parentPort?.postMessage({ stats } satisfies StatResponse);
}

type Describe = (name: string, stats: BigIntStats) => VfsStat | null;

/** As in `StatReader`: the owner has to be that of the very inode. */
function pinned(name: string, describe: Describe): VfsStat | null {
  for (let tries = 0; tries < PINS_MAX; tries++) {
    const fd = openSync(name, PIN_FLAGS);
    try {
      return describe(`/proc/self/fd/${fd}`, fstatSync(fd, { bigint: true }));
    } catch (error) {
      if (!isGone(error)) throw error;
    } finally {
      closeSync(fd);
    }
  }
  return null;
}
