/** The history of names of a chaos run: the workload makes it, and the harness checks it. */
import { readdir, readFile } from "node:fs/promises";
import { join, relative } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../src/client/index.js";
import { Prng } from "../../src/testing/sim/prng.js";
import {
  describeTree,
  type FileOperation,
  type Inode,
  problemOfHistory,
} from "../checkers/file-system-model.js";
import { NAMES_DIRECTORY, NameClient, NameHistory } from "../checkers/name-client.js";
import { nowUs, type WorkloadOptions } from "./records.js";

/** A client at each node works on the same few names until `isOver`. */
export async function contendForNames(
  options: WorkloadOptions,
  isOver: () => boolean,
  onConnected: () => void,
): Promise<FileOperation[]> {
  const { nodes, deadlineMs, namePauseMs } = options;
  const history = new NameHistory(nowUs);
  const clients: NameClient[] = [];
  for (const first of nodes.keys()) {
    const order = [...nodes.slice(first), ...nodes.slice(0, first)];
    const session = await connect({ nodes: order, clientName: `names-${first}`, deadlineMs });
    if (first === 0) await session.mkdir(`demo:/${NAMES_DIRECTORY}`);
    clients.push(new NameClient(first, session, false, history, Prng.fromSeed(options.seed * 100 + first)));
  }
  onConnected();
  const work = async (client: NameClient) => {
    // All wake up at the same moments, so that their calls race.
    for (; !isOver(); await sleep(namePauseMs - (Date.now() % namePauseMs))) await client.step();
    await client.session.close();
  };
  await Promise.all(clients.map(work));
  return history.operations;
}

/** What is wrong with the history, as it has come through JSON, and with what the share has at its end. */
export async function checkNames(
  history: readonly FileOperation[],
  shareDirectory: string,
): Promise<string[]> {
  if (!history.some(({ output }) => output !== null && output.error === undefined))
    return ["no call on the contended names has succeeded"];
  const operations = history.map((each) => (each.output === null ? { ...each, returnUs: Infinity } : each));
  const root = join(shareDirectory, NAMES_DIRECTORY);
  const entries: [string, Inode][] = [];
  for (const entry of await readdir(root, { recursive: true, withFileTypes: true })) {
    const file = join(entry.parentPath, entry.name);
    const path = relative(root, file);
    if (path.includes(".holdfast")) continue;
    const content = entry.isDirectory() ? "" : await readFile(file, "utf8");
    entries.push([path, { kind: entry.isDirectory() ? "directory" : "file", content }]);
  }
  const problem = problemOfHistory(operations, describeTree(entries));
  return problem === null ? [] : [problem];
}
