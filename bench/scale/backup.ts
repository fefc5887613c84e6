import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync, statSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { localConfig, localNodes, type LocalNode } from "../../src/cli/local-cluster.js";
import { freeBasePort } from "../ports.js";
import { Child } from "../processes.js";
import { holdsSince, longestOf, printHolds } from "./holds.js";
import type { Note } from "./live.js";
import { bin, ScaleNode, schedule } from "./nodes.js";
import { prepareDirectories } from "./prepare.js";
import { Probe } from "./probe.js";
import type { ScaleOptions } from "./state.js";

const READY_LIMIT_MS = 120_000;
const QUIET_MS = 3_000;
/** About as long as a snapshot takes: the longest wait of a longer time is longer. */
const BEFORE_MS = 25_000;
const SAMPLE_MS = 100;
const TOLD_MS = 40;

/** `holdfast snapshot save` from a node that others work with: how long they wait for it. */
export async function backupScale(
  directory: string,
  options: ScaleOptions,
  note: Note,
  flags: readonly string[],
) {
  const [node] = localNodes(directory, await freeBasePort([0, 100]), 1) as [LocalNode];
  if (!existsSync(join(node.data, "db"))) await prepareDirectories([node], options);
  const share = join(directory, "share");
  mkdirSync(share, { recursive: true });
  const loaded = new ScaleNode(node, localConfig(node, [node], share), flags);
  loaded.start();
  try {
    await loaded.untilReady(READY_LIMIT_MS);
    const probes = [await Probe.store([node.grpc], "probe-1"), await Probe.open([node.grpc], "probe-2")];
    const timed = process.env["REALTIME"] === "1" ? [process.pid, loaded.child?.process.pid] : [];
    for (const pid of timed) await schedule("--rr", pid);
    const longest = () => Math.max(...probes.map((probe) => probe.take().longestMs));
    await sleep(QUIET_MS);
    longest();
    await sleep(BEFORE_MS);
    note("longest wait of others before", longest(), "ms");
    const file = process.env["BACKUP_TO"] || join(directory, "snapshot");
    // It waits for a word: making a process holds this one, and the clients in it.
    const waiting = ["-c", 'read -r _ < "$0"; exec "$@"', join(directory, "go"), process.execPath, bin];
    rmSync(join(directory, "go"), { force: true });
    execFileSync("mkfifo", [join(directory, "go")]);
    const save = new Child("save", "sh", [...waiting, "--endpoints", node.grpc, "snapshot", "save", file]);
    await sleep(QUIET_MS);
    longest();
    const [began, beganAt] = [performance.now(), Date.now()];
    await writeFile(join(directory, "go"), "\n");
    const waits: string[] = [];
    let worst = 0;
    const sampling = setInterval(() => {
      const ms = longest();
      worst = Math.max(worst, ms);
      if (ms > TOLD_MS)
        waits.push(`${Math.round(ms)} ms, ${Math.round(performance.now() - began)} ms after the start`);
    }, SAMPLE_MS);
    await save.ended;
    clearInterval(sampling);
    if (save.process.exitCode !== 0) throw new Error(save.tail);
    note("snapshot saved within", performance.now() - began, "ms");
    note("snapshot in its file", statSync(file).size / 1e6, "MB");
    note("longest wait of others meanwhile", Math.max(worst, longest()), "ms", 50);
    for (const wait of waits) console.log(`  waited for ${wait}`);
    const holds = holdsSince(node.data, beganAt);
    note("longest hold of the node, its own on a core", longestOf(holds, "ranMs"), "ms", 50);
    printHolds(holds, 5);
    for (const probe of probes) await probe.stop();
  } finally {
    await loaded.stop();
  }
}
