/** Runs a cluster of a release, and keeps what it leaves on disks together with what it says of that. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { appendFileSync, existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { askAny } from "../../../src/admin/ask.js";
import type { v1 } from "../../../src/wire/index.js";
import { TestCluster, until } from "../../integration/cluster.js";
import { readDirectory } from "../directory.js";
import { leaveKeysAndTokens, ORDERED_KEYS } from "../keys-and-tokens.js";
import { CHECKED_LINKS, type Command, Office, shareDirectories } from "../office.js";
import { type Expected, type Listed, type Plain, plain, recordingOf, writeCompressed } from "../recorded.js";
import { moduleOf } from "../release-program.js";
import { readTree } from "../tree.js";
import { leaveVersion14, LOCKS_BY_NAME } from "../version-14.js";
import { KEY_ENTRIES, leaveVersion15 } from "../version-15.js";
import { type ClientLibrary, Work } from "../work.js";

const CALL_MS = 60_000;
/** Nothing is to fail over by itself between the lists and the snapshot. */
const OPTIONS = { leaseMs: 10_000, leaseMarginMs: 500, tickMs: 100 };

export async function recordFiles(commit: string, program: string): Promise<void> {
  const library = await moduleOf<ClientLibrary>(program, "client/index.js");
  const storage = await moduleOf<typeof import("../../../src/storage/index.js")>(program, "storage/index.js");
  const { NEWEST_LEVEL: version } = await moduleOf<typeof import("../../../src/state/index.js")>(
    program,
    "state/index.js",
  );
  const cluster = await TestCluster.create(3, OPTIONS);
  const endpoints = cluster.nodes.map(({ grpc }) => grpc);
  const work = new Work(library, endpoints, "recorded");
  const bin = join(program, "bin", "holdfast.js");
  const command: Command = (args, input = "") => {
    const first = [bin, "--endpoints", cluster.endpoints, "--timeout", "60s"];
    return execFileSync(process.execPath, [...first, ...args], { input, encoding: "utf8" });
  };
  let left: Awaited<ReturnType<typeof leaveKeysAndTokens>> | undefined;
  let named: Awaited<ReturnType<typeof leaveVersion14>> | undefined;
  let endObjects: (() => void) | undefined;
  try {
    const office = await Office.of(cluster, version);
    const token = office.makeUsers(command);
    office.importShare(command);
    if (version >= ORDERED_KEYS)
      for (const { config } of cluster.nodes) appendFileSync(config, 'fence: { command: ["/bin/false"] }\n');
    for (const { name } of cluster.nodes) cluster.programs.set(name, program);
    cluster.startAll();
    await cluster.untilReady();
    await until("the cluster has its version", CALL_MS, async () => {
      const { clusterLevel } = await askAny({ endpoints, timeoutMs: CALL_MS }, "GetStatus", {});
      return clusterLevel === version;
    });
    await work.begin();
    await work.round();
    await restartUntilTable(cluster);
    await work.round();
    await work.closeByForce();
    await office.makeFiles(command, library);
    const seen = await office.seen(library, token);
    if (version >= CHECKED_LINKS)
      await until("the links are checked", CALL_MS, () =>
        existsSync(join(cluster.folder, "imported", ".holdfast", "links-checked")),
      );
    if (version >= ORDERED_KEYS) {
      left = await leaveKeysAndTokens(library, endpoints);
      if (version >= LOCKS_BY_NAME) named = await leaveVersion14(library, endpoints);
      if (version >= KEY_ENTRIES) endObjects = await leaveVersion15(library, bin, endpoints);
      await leaveFence(cluster);
    }

    const listed = await listedBy(cluster, work, left?.keys ?? []);
    const file = join(cluster.folder, "snapshot");
    command(["snapshot", "save", file]);
    await cluster.kill("n1");
    const { file: _, ...snapshot } = JSON.parse(command(["snapshot", "status", file, "-o", "json"])) as Plain;
    const recording = recordingOf(commit);
    const tops = ["n1/db", "snapshot", "users", ...shareDirectories(version)];
    writeCompressed(recording.files, await readTree(cluster.folder, tops));
    const { entries, applied, state } = await readDirectory(cluster.node("n1").data, storage);
    const stored = { entries: entries.length, applied, records: state.size };
    const expected: Expected = {
      version,
      stored,
      listed,
      snapshot,
      token,
      seen,
      tokens: left?.tokens,
      version14: named?.left,
    };
    writeFileSync(recording.expected, `${JSON.stringify(expected, null, 1)}\n`);
  } finally {
    work.abandon();
    left?.server.close();
    named?.end();
    endObjects?.();
    await cluster.destroy();
  }
}

/** Each start begins a segment of the journal, and a few segments make a table. */
async function restartUntilTable(cluster: TestCluster): Promise<void> {
  const hasTable = () =>
    readdirSync(join(cluster.node("n1").data, "db")).some((name) => name.endsWith(".table"));
  for (let starts = 0; !hasTable(); starts++) {
    assert.ok(starts < 10, "n1 writes no table");
    await cluster.kill("n1", "SIGTERM");
    cluster.startNode("n1");
    await cluster.untilReady();
  }
}

/** The fence's command fails, so the state keeps the record that the fence of n3 has begun. */
async function leaveFence(cluster: TestCluster): Promise<void> {
  await cluster.kill("n3");
  await until("the fence of n3 has begun", CALL_MS, async () => {
    const { nodes } = await askAny(
      { endpoints: [cluster.node("n1").grpc], timeoutMs: CALL_MS },
      "ListNodes",
      {},
    );
    return nodes?.some(({ name, fencing }) => name === "n3" && fencing);
  });
}

/** What stays as it is: not the sessions and handles of the protocols, which time out. */
async function listedBy(
  cluster: TestCluster,
  work: Work,
  keys: readonly v1.IResumeKeyRecord[],
): Promise<Listed> {
  const n1 = { endpoints: [cluster.node("n1").grpc], timeoutMs: CALL_MS };
  const { sessions } = await askAny(n1, "ListSessions", {});
  const { handles } = await askAny(n1, "ListHandles", {});
  const { nodes } = await askAny(n1, "ListNodes", {});
  const { members } = await askAny(n1, "ListMembers", {});
  return plain({
    sessions: sessions?.filter(({ id }) => id === work.sessionId),
    // Lists show a hash in place of a lease key.
    handles: handles
      ?.filter(({ sessionId }) => sessionId === work.sessionId)
      .map((handle) => ({ ...handle, leaseKey: null })),
    nodes,
    members,
    keys: [await work.keyRecord(), ...keys],
  }) as Listed;
}
