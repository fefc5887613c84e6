/**
 * The other thread of `StatThread`. It calls the kernel without going through the event loop, which costs a
 * third of what the same calls cost there, and holds up no other call, however long the share takes to
 * respond.
 */
import { lstatSync } from "node:fs";
import { parentPort } from "node:worker_threads";
import type { VfsStat } from "./api.js";
import { inodeMetadata, withDosInfo } from "./metadata.js";
import { toVfsStat } from "./posix-stat.js";
import type { StatResponse, StatQuestion } from "./stat-thread.js";

parentPort?.on("message", (question: StatQuestion) => void statAll(question));

async function statAll({ directory, names, device, readsSamba }: StatQuestion): Promise<void> {
  const metadata = await inodeMetadata(readsSamba);
  const stats = names.map((name) => {
    const stat = statOf(`${directory}/${name}`, device);
    return stat && metadata ? withDosInfo(stat, metadata.read(`${directory}/${name}`)) : stat;
  });
  parentPort?.postMessage({ stats } satisfies StatResponse);
}

function statOf(name: string, device: bigint): VfsStat | null {
  try {
    const stats = lstatSync(name, { bigint: true });
    const served = (stats.isFile() || stats.isDirectory()) && stats.dev === device;
    return served ? toVfsStat(stats) : null;
  } catch {
    return null;
  }
}
