/**
 * The other thread of `StatThread`. It calls the kernel without going through the event loop, which costs a
 * third of what the same calls cost there, and holds up no other call, however long the share takes to
 * respond.
 */
import { type BigIntStats, lstatSync } from "node:fs";
import { parentPort } from "node:worker_threads";
import { extendedAttributes } from "./extended-attributes.js";
import { inodeMetadata, withDosInfo } from "./metadata.js";
import { readLabelsSync, withPosix } from "./posix-labels.js";
import { toVfsStat } from "./posix-stat.js";
import { isServed } from "./served-names.js";
import type { StatResponse, StatQuestion } from "./stat-thread.js";

parentPort?.on("message", (question: StatQuestion) => void statAll(question));

async function statAll({ directory, names, device, readsSamba, posix }: StatQuestion): Promise<void> {
  const metadata = await inodeMetadata(readsSamba);
  const system = await extendedAttributes();
  const stats = names.map((entry) => {
    const name = `${directory}/${entry}`;
    const found = statOf(name, device, posix);
    if (found === null) return null;
    const stat = metadata ? withDosInfo(toVfsStat(found), metadata.read(name)) : toVfsStat(found);
    return posix ? withPosix(stat, found, readLabelsSync(system, name)) : stat;
  });
  parentPort?.postMessage({ stats } satisfies StatResponse);
}

function statOf(name: string, device: bigint, posix: boolean): BigIntStats | null {
  try {
    const stats = lstatSync(name, { bigint: true });
    return isServed(stats, posix) && stats.dev === device ? stats : null;
  } catch {
    return null;
  }
}
