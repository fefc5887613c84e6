import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import type { ProcessId } from "../../../src/watchdog/processes.js";
import { TestCluster } from "../../integration/cluster.js";
import { itInSoak, repeats, SOAK } from "../../soak.js";
import { until } from "../../until.js";
import { type Fault, FAULTS } from "./faults.js";
import { isAtWork, RunGroup, WITHIN_MS } from "./group.js";
import { fossil, grpcInGo, mcp, radicale, stateful, witness, type Workload } from "./workloads.js";

const KEY = ["--key", "path:/rooms/{id}"];
const PAUSE_MS = 25;

/** With the faults that each meets in CI. In the soak, each meets all. */
const CASES: [name: string, workload: () => Workload, inCi: Fault[]][] = [
  ["single", () => witness([]), ["kill -9 of the command", "a transfer there and back", "a stopped command"]],
  [
    "keyed",
    () => witness(KEY),
    ["a transfer there and back", "an outage of the coordinators", "a partition"],
  ],
  [
    "released",
    () => witness([...KEY, "--release", "POST /release/{id}"]),
    ["a transfer there and back", "a hung app"],
  ],
  ["stateful", stateful, []],
  ["fossil", fossil, ["a rolling restart"]],
  ["radicale", radicale, ["SIGTERM to the app"]],
  ["mcp", mcp, ["kill -9 of the app"]],
  ["go", grpcInGo, []],
];

/** The first is looked at again, since it may have ended before the second began. */
function twoAtWork({ servers }: RunGroup): ProcessId[] {
  for (const server of servers) void server.app;
  const apps = servers.flatMap((server) => [...server.apps.values()]).filter(isAtWork);
  return apps.length > 1 && apps.every(isAtWork) ? apps : [];
}

describe("servers under holdfast run, through faults", function () {
  this.timeout(10 * WITHIN_MS);
  let cluster: TestCluster;

  before(async () => (cluster = await TestCluster.start(repeats(1, 3))));
  after(() => cluster?.destroy());

  async function trial(name: string, workload: Workload, faults: readonly Fault[]): Promise<void> {
    const flags = [...workload.flags, ...(faults.includes("a hung app") ? ["--hang", "4s"] : [])];
    const group = await RunGroup.create({
      endpoints: cluster.endpoints,
      name,
      flags,
      command: workload.command,
      canBeCut: true,
    });
    const isSingle = !flags.includes("--key");
    const overlaps: ProcessId[] = [];
    const watch = setInterval(() => isSingle && overlaps.push(...twoAtWork(group)), PAUSE_MS);
    let [acknowledged, isOver, lastError] = [0, false, ""];
    let clients: Promise<void>[] = [];
    const served = async () => {
      const before = acknowledged;
      await until(
        "the clients are served",
        WITHIN_MS,
        () => acknowledged > before + 4 || assert.fail(lastError),
      );
    };
    try {
      await workload.prepare?.(group);
      await group.start();
      clients = group.servers.map(async (server) => {
        for (; !isOver; await sleep(PAUSE_MS))
          await workload.change(server).then(
            () => acknowledged++,
            (error: unknown) => (lastError = String(error)),
          );
      });
      await served();
      for (const fault of faults) {
        const id = workload.id();
        const owner = (await group.ownerOf(id)) ?? assert.fail(`no server has ${id}`);
        await FAULTS[fault]({ cluster, group, id, owner, served }).catch((cause: unknown) => {
          throw new Error(
            `at ${fault}: ${String(cause)}\n${group.servers.map(({ output }) => output).join("--\n")}`,
            { cause },
          );
        });
        await served();
        await group.start();
        await served();
      }
      isOver = true;
      await Promise.all(clients);
      await workload.judge(group);
      assert.deepEqual(overlaps, [], "two apps have run at once");
    } finally {
      isOver = true;
      clearInterval(watch);
      await group.close();
      await Promise.all(clients);
      await workload.close?.();
    }
  }

  for (const [name, make, inCi] of CASES) {
    const faults = SOAK ? (Object.keys(FAULTS) as Fault[]) : inCi;
    const title = `${name} loses nothing at ${SOAK || inCi.length === 0 ? "any fault" : inCi.join(", ")}`;
    if (faults.length === 0) itInSoak(title, () => trial(name, make(), faults));
    else
      it(title, async function () {
        const workload = make();
        if (workload.needs.some((program) => spawnSync("sh", ["-c", `command -v ${program}`]).status !== 0))
          this.skip();
        await trial(name, workload, faults);
      });
  }
});
