/** Real servers on `route` and objects, with the default options and careless handlers, under faults. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Prng } from "../../src/testing/sim/prng.js";
import { freePorts, TestCluster, until } from "../integration/cluster.js";
import { repeats, seedOr } from "../soak.js";
import { FIRST_OBJECT, nowUs, type RoutedCall, type RoutedEvent, violationsOf } from "./routed-history.js";

const PROGRAM = fileURLToPath(new URL("routed-server.js", import.meta.url));
const [COUNTERS, CLIENTS] = [14, 12];
const WITHIN_MS = 90_000;
const SEED = seedOr(1);

/** A server with its supervisor. */
class Supervised {
  child!: ChildProcess;
  isReady = false;
  isWanted = true;
  readonly endings: string[] = [];

  constructor(
    readonly name: string,
    readonly port: number,
    private readonly endpoints: string,
    private readonly events: RoutedEvent[],
  ) {
    this.start();
  }

  private start(): void {
    const args = [PROGRAM, this.endpoints, this.name, String(this.port), this.name];
    const child = (this.child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "inherit"] }));
    createInterface({ input: child.stdout }).on("line", (line) => {
      this.events.push(JSON.parse(line) as RoutedEvent);
      this.isReady ||= this.events.at(-1)?.type === "ready";
    });
    child.once("close", (code, signal) => {
      this.isReady = false;
      this.endings.push(String(code ?? signal));
      if (this.isWanted) this.start();
    });
  }

  async end(signal: NodeJS.Signals): Promise<void> {
    const closed = once(this.child, "close");
    this.child.kill(signal);
    await closed;
  }
}

describe(`routed servers on Express, Fastify and node:http under faults (seed ${SEED})`, function () {
  this.timeout(repeats(400_000, 3_600_000));
  const random = Prng.fromSeed(SEED);
  const calls: RoutedCall[] = [];
  const events: RoutedEvent[] = [];
  let cluster: TestCluster;
  let servers: Supervised[] = [];
  let [isOver, ids] = [false, 0];

  before(async () => {
    cluster = await TestCluster.start();
    const ports = await freePorts(3);
    servers = ["express", "fastify", "bare"].map(
      (name, i) => new Supervised(name, ports[i] ?? 0, cluster.endpoints, events),
    );
  });
  after(async () => {
    isOver = true;
    for (const server of servers) server.isWanted = false;
    await Promise.all(servers.map((server) => server.end("SIGKILL")));
    await cluster?.destroy();
  });

  /** True: the request has a response. */
  async function send(
    counter: number,
    operation: RoutedCall["operation"],
    id = String(++ids),
  ): Promise<boolean> {
    const callUs = nowUs();
    const url = `http://127.0.0.1:${random.pick(servers).port}/${counter}/${operation}/${id}`;
    const body = await fetch(url, {
      method: "POST",
      signal: AbortSignal.timeout(random.pick([1_000, 6_000])),
    })
      .then(async (response) => ({ isDone: response.ok, text: await response.text() }))
      .then(
        ({ isDone, text }) => (isDone ? text : null),
        () => null,
      );
    calls.push({ counter, operation, id, callUs, returnUs: nowUs(), body });
    return body !== null;
  }

  async function client(): Promise<void> {
    for (; !isOver; await sleep(random.below(repeats(100, 400)))) {
      const [counter, id] = [random.below(COUNTERS), String(++ids)];
      const operation = random.pick(["add", "add", "read", counter < FIRST_OBJECT ? "pay" : "add"] as const);
      while (!(await send(counter, operation, id)) && operation === "pay" && !isOver) await sleep(100);
    }
  }

  async function stopped(signal: (name: NodeJS.Signals) => unknown, ms: number): Promise<void> {
    signal("SIGSTOP");
    await sleep(ms);
    signal("SIGCONT");
  }

  const FAULTS: Record<string, (server: Supervised) => Promise<unknown>> = {
    kill: (server) => server.end("SIGKILL"),
    leave: (server) => server.end("SIGTERM"),
    "pause within the lease": ({ child }) => stopped((name) => child.kill(name), 3_000),
    "pause beyond the lease, and force": async ({ child, name }) => {
      const forced = cluster.cli("transfer", "--node", name, "--force", "--reason", "it hangs");
      await Promise.all([stopped((signal) => child.kill(signal), 11_000), forced]);
    },
    "transfer keys": async () => {
      for (const key of [random.below(FIRST_OBJECT), `object/${FIRST_OBJECT}`, "task"])
        await cluster.cli("transfer", "--key", `chaos/${key}`);
    },
    drain: ({ name }) => cluster.cli("drain", name).then(() => cluster.cli("uncordon", name)),
    "kill the leader": async () => {
      const leader = await cluster.leader();
      await cluster.kill(leader);
      cluster.startNode(leader);
      await cluster.untilReady([leader]);
    },
    "lose the quorum": () =>
      stopped((signal) => ["n1", "n2"].forEach((node) => cluster.signal(node, signal)), 2_500),
  };

  it("have linearizable counters, one owner at a time, and one effect for each payment", async () => {
    const allReady = () =>
      until("all servers listen", WITHIN_MS, () => servers.every(({ isReady }) => isReady));
    await allReady();
    const clients = Array.from({ length: CLIENTS }, client);
    for (let round = 0; round < repeats(1, 8); round++)
      for (const fault of random.shuffle(Object.values(FAULTS))) {
        await sleep(500 + random.below(1_000));
        await fault(random.pick(servers.filter(({ isReady }) => isReady)));
        await until(
          "two servers listen",
          WITHIN_MS,
          () => servers.filter(({ isReady }) => isReady).length > 1,
        );
      }
    await allReady();
    isOver = true;
    await Promise.all(clients);
    for (let counter = 0; counter < COUNTERS; counter++)
      await until(`counter ${counter} is served`, WITHIN_MS, () => send(counter, "add"));
    const calmUs = nowUs();
    const isSinceCalm = (key: string) =>
      events.some((event) => event.type === "passed" && event.key === key && event.beforeUs > calmUs);
    await until("the task runs", WITHIN_MS, () => isSinceCalm("chaos/task"));
    await until("all alarms have rung", WITHIN_MS, async () => {
      const keys = await cluster.items<{ alarmMs: number | null }>("keys", "--prefix", "chaos/object/");
      return keys.length > 0 && keys.every(({ alarmMs }) => alarmMs === null);
    });

    assert.deepEqual(violationsOf(calls, events), []);
    const unexpected = servers
      .flatMap(({ endings }) => endings)
      .filter((how) => !["0", "75", "SIGKILL"].includes(how));
    assert.deepEqual(unexpected, []);
    const passed = events.filter((event) => event.type === "passed");
    const owners = new Set(passed.map(({ process }) => process.split(".")[0]));
    assert.equal(owners.size, servers.length, "each framework has had a key");
    assert.ok(calls.filter(({ body }) => body !== null).length > 10 * COUNTERS);
  });
});
