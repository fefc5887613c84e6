import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once as event } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { EXIT } from "../../src/cli/exit-codes.js";
import {
  connectKeys,
  ErrorCode,
  GrpcClientNetwork,
  type KeyServerOptions,
  NOT_DONE,
  processRuntime,
  RequestFailed,
  ResumeKeys,
  type v1,
} from "../../src/client/index.js";
import { resolveOptions } from "../../src/client/connection/options.js";
import { limits } from "../../src/wire/limits.js";
import { freePorts, TestCluster, until } from "./cluster.js";

const WITHIN_MS = 60_000;
const NO_STATE = new Uint8Array(0);
const EXAMPLE = fileURLToPath(new URL("../../../examples/idempotent-server.mjs", import.meta.url));
const returning = <T>(response: T) => ({ fingerprint: null, intent: () => null, effect: () => response });
const NEVER = { fingerprint: null, intent: () => null, effect: () => assert.fail("the effect runs again") };
const THROWING = { intent: () => null, effect: () => Promise.reject(new Error("the disk is full")) };

/** An effect that ends when the test says so. */
function slowEffect() {
  const slow = {
    runs: 0,
    fingerprint: null,
    end: (_response: string) => {},
    intent: () => null,
    effect: () => new Promise<string>((end) => Object.assign(slow, { runs: slow.runs + 1, end })),
    begun: () => until("the effect runs", WITHIN_MS, () => slow.runs > 0),
  };
  return slow;
}

describe("requests under resume keys, on three nodes", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  /** Each test has a group of its own, and a key of that name. */
  let group = "";
  let groups = 0;
  const servers: ResumeKeys[] = [];
  before(async () => {
    cluster = await TestCluster.start();
  });
  beforeEach(() => void (group = `g${++groups}`));
  afterEach(() => {
    for (const keys of servers.splice(0)) keys.close();
  });
  after(() => cluster?.destroy());

  const optionsOf = (name: string, more: Partial<KeyServerOptions> = {}) => ({
    nodes: cluster.endpoints.split(","),
    server: `${group}-${name}`,
    group,
    leaseMs: 10_000,
    resolve: () => NOT_DONE,
    ...more,
  });
  function server(name: string, more: Partial<KeyServerOptions> & { deadlineMs?: number } = {}): ResumeKeys {
    const keys = connectKeys(optionsOf(name, more));
    servers.push(keys);
    return keys;
  }
  async function cli(code: number, ...args: string[]): Promise<string> {
    const result = await cluster.cli(...args);
    assert.equal(result.code, code, result.stdout + result.stderr);
    return result.stdout + result.stderr;
  }

  it("take two commands and no query, with a new key and with a known one", async () => {
    const runtime = processRuntime();
    const network = new GrpcClientNetwork(runtime.clock);
    /** By id, since a call may be sent again. */
    const sent = new Map<unknown, string>();
    const open = network.openCoordinatorStream.bind(network);
    network.openCoordinatorStream = async (...args) => {
      const stream = await open(...args);
      const send = stream.send.bind(stream);
      stream.send = (frame) => {
        for (const { id, command, query } of frame.calls ?? [frame])
          if (command || query?.key) sent.set(id, Object.keys(command ?? query ?? {}).join());
        return send(frame);
      };
      return stream;
    };
    const options = optionsOf("a");
    const keys = new ResumeKeys(network, runtime, resolveOptions(options), options, () => network.close());
    servers.push(keys);
    await keys.register();
    sent.clear();
    for (const request of [1, 2]) await keys.once(group, request, returning(request));
    assert.deepEqual([...sent.values()], ["claimKey", "batch", "beginEffect", "batch"]);
  });

  it("are done once by a function that returns nothing, as effect and resolve", async () => {
    let counter = 0;
    let runs = 0;
    const write = (value: number) => {
      counter = value;
      if (++runs === 1) throw new Error("the server dies here");
    };
    const [a, b] = [server("a", { resolve: write }), server("b", { resolve: write })];
    const add = { intent: () => counter + 5, effect: write };
    await b.register();
    await assert.rejects(a.once(group, 1, add), /dies here/);
    await a.leave();
    await until("the intent is resolved without its client", WITHIN_MS, () => runs === 2);
    assert.deepEqual([await b.once(group, 1, add), counter, runs], [undefined, 5, 2]);
  });

  it("are neither lost nor repeated when another resolve returns nothing", async () => {
    let verdict: unknown = undefined;
    const keys = server("a", { resolve: () => verdict });
    await assert.rejects(keys.once(group, 1, THROWING), /the disk is full/);
    await assert.rejects(keys.once(group, 1, NEVER), /resolve returned nothing: return NOT_DONE/);
    verdict = NOT_DONE;
    assert.equal(await keys.once(group, 1, returning("done")), "done");
  });

  it("keep the outcome of an effect that outlasts the deadline", async () => {
    const [keys, slow] = [server("a"), slowEffect()];
    await keys.register();
    const late = { code: ErrorCode.OUTCOME_UNKNOWN };
    const first = assert.rejects(keys.once(group, slow, { deadlineMs: 4_000 }), late);
    await Promise.all([slow.begun(), first, assert.rejects(keys.once(group, slow, { deadlineMs: 1 }), late)]);
    slow.end("converted");
    assert.deepEqual([await keys.once(group, slow), slow.runs], ["converted", 1]);
  });

  it("reject an intent that JSON would change, before any effect", async () => {
    const keys = server("a");
    const circular: Record<string, unknown> = {};
    circular["self"] = circular;
    for (const [intent, message] of [
      [{ at: new Date() }, /intent\.at is an instance of Date/],
      [{ data: [Buffer.of(1)] }, /intent\.data\[0\] is an instance of Buffer/],
      [[undefined], /intent\[0\] is undefined/],
      [{ by: Number.NaN }, /intent\.by is NaN/],
      [1n, /intent is a bigint/],
      [circular, /intent\.self is a circular reference/],
      ["x".repeat(limits.keyStateBytesMax), /the limit is 65536/],
    ] as const)
      await assert.rejects(keys.once(group, { ...NEVER, intent: () => intent }), message);
    const steps = {
      fingerprint: null,
      intent: () => ({ absent: undefined }),
      effect: (intent: object) => [intent, new Date(0)],
    };
    for (const _ of [1, 2]) assert.deepEqual(await keys.once(group, steps), [{}, "1970-01-01T00:00:00.000Z"]);
  });

  it("fail for good, compare fingerprints, and are repeated at a peer that does not own the key", async () => {
    const [a, b] = [server("a"), server("b")];
    const declined = {
      ...NEVER,
      effect: () => Promise.reject(new RequestFailed("declined", { status: 402 })),
    };
    const failure = { name: "RequestFailed", message: "declined", details: { status: 402 } };
    await assert.rejects(a.once(group, 1, declined), failure);
    for (const keys of [a, b]) await assert.rejects(keys.once(group, 1, NEVER), failure);
    assert.equal(await a.once(group, 2, returning("paid"), { fingerprint: "5" }), "paid");
    const paidAlready = { ...NEVER, intent: () => assert.fail("the order is paid") };
    assert.equal(await a.once(`${group}/id`, { ...returning("paid"), fingerprint: "5" }), "paid");
    assert.equal(await b.once(`${group}/id`, { ...paidAlready, fingerprint: Buffer.from("5") }), "paid");
    for (const keys of [a, b])
      await assert.rejects(keys.once(group, 2, NEVER, { fingerprint: "500" }), {
        code: ErrorCode.REQUEST_MISMATCH,
      });
    assert.equal((await b.get(group))?.owner, `${group}-a`);
    const stranger = server("c", { group: "mail" });
    for (const call of [() => stranger.once(group, 2, NEVER), () => stranger.get(group)])
      await assert.rejects(call, { code: ErrorCode.PERMISSION_DENIED });
  });

  it("with an id go on at a peer if the first attempt has left nothing, but not while it runs", async () => {
    const [a, b, slow] = [server("a"), server("b"), slowEffect()];
    await assert.rejects(
      a.once(group, { ...NEVER, intent: () => assert.fail("no database") }),
      /no database/,
    );
    const running = b.once(group, slow);
    await slow.begun();
    await assert.rejects(a.once(group, NEVER), { code: ErrorCode.NOT_OWNER });
    slow.end("paid");
    assert.deepEqual([await running, await a.once(group, NEVER)], ["paid", "paid"]);
  });

  it("show an operator an intent that cannot be resolved, and go on when it is dropped", async () => {
    const keys = server("a", {
      resolve: () => Promise.reject(new Error(`no such\naccount ${"é".repeat(300)}`)),
    });
    await assert.rejects(keys.once(group, 1, THROWING), /the disk is full/);
    await until("status tells of it, without a further request", WITHIN_MS, async () =>
      (await cluster.cli("status", "-o", "json")).stdout.includes("KEY_INTENT_UNRESOLVED"),
    );
    await assert.rejects(keys.once(group, 2, NEVER), /request 1 blocks resume key/);
    await keys.claim(`${group}/well`, NO_STATE);
    assert.deepEqual(
      (await cluster.items<{ key: string }>("keys", "--unresolved")).map(({ key }) => key),
      [group],
    );
    assert.match(await cli(EXIT.ok, "explain", "key", group), /blocked.*no\s+such\s+account.*drop-intent/s);
    assert.match(await cli(EXIT.precondition, "keys", "remove", group, "--yes"), /kept 1 key/);
    await cli(EXIT.ok, "keys", "drop-intent", group);
    assert.equal(await keys.once(group, 2, returning("next")), "next");
  });

  it("end before a peer's claim takes their key, of which both servers are told", async () => {
    const told: string[] = [];
    const telling = (name: string) =>
      server(name, {
        onGain: () => told.push(`${name} gains`),
        onRecall: () => void told.push(`${name} lets go`),
      });
    const [a, b, slow] = [telling("a"), telling("b"), slowEffect()];
    const running = a.once(group, 1, slow);
    await slow.begun();
    const claiming = b.claim(group, NO_STATE, { expectEpoch: (await b.get(group))?.epoch ?? 0 });
    const asked = await until("the key is recalled", WITHIN_MS, async () => {
      const key = await b.get(group);
      return key?.recalledBy ? key : null;
    });
    assert.deepEqual([asked.owner, told], [`${group}-a`, ["a gains"]]);
    slow.end("first");
    assert.deepEqual([await running, (await claiming).owner], ["first", `${group}-b`]);
    await until("the new owner is told", WITHIN_MS, () => told.includes("b gains"));
    assert.equal(await b.once(group, 2, returning("second")), "second");
    await assert.rejects(a.once(group, 3, NEVER), { code: ErrorCode.NOT_OWNER });
    await b.leave();
    await until("the first owner is told", WITHIN_MS, () => told.at(-1) === "a gains");
    // A gain may be told twice.
    const distinct = told.filter((each, i) => each !== told[i - 1]);
    assert.deepEqual(distinct, ["a gains", "a lets go", "b gains", "b lets go", "a gains"]);
  });

  it("leave a key with its server until the lease ends, if onRecall fails in leave()", async () => {
    const [a, b] = [
      server("a", { leaseMs: 60_000, onRecall: () => Promise.reject(new Error("still writing")) }),
      server("b"),
    ];
    await Promise.all([a.claim(group, NO_STATE), b.register()]);
    await assert.rejects(a.leave(), /still writing/);
    await assert.rejects(b.claim(group, NO_STATE), { code: ErrorCode.NOT_OWNER });
  });

  it("have keys that are listed, removed by an operator, and expire", async () => {
    const keys = server("a");
    const listed = async (prefix: string) => {
      const found: v1.IResumeKeyRecord[] = [];
      for await (const record of keys.list({ prefix })) found.push(record);
      return found.map(({ key }) => key);
    };
    const names = Array.from({ length: limits.pageMax + 1 }, (_, i) => `${group}/kept/${1e4 + i}`);
    await Promise.all(names.map((name) => keys.once(name, returning(1))));
    await server("b", { group: "mail" }).claim(`${group}/kept/of-mail`, NO_STATE);
    assert.deepEqual(await listed(`${group}/kept/`), names);
    await Promise.all(names.map((name) => keys.once(`brief/${name}`, { ...returning(1), ttlMs: 100 })));
    await until("the keys expire", WITHIN_MS, async () => (await listed("brief/")).length === 0);
    assert.equal(await keys.once(`brief/${names[0]}`, returning(2)), 2);
    await assert.rejects(keys.once(group, { ...NEVER, ttlMs: 2 ** 32 }), /49 days/);
    await cli(EXIT.usage, "keys", "remove", "--yes");
    const remove = ["keys", "remove", "--group", group, "--prefix", `${group}/`];
    assert.match(await cli(EXIT.usage, ...remove), /kept\/11000.*--yes/s);
    assert.match(await cli(EXIT.ok, ...remove, "--yes"), /removed 1,?001 resume keys/);
    assert.deepEqual(await listed(""), [`brief/${names[0]}`]);
    await cli(EXIT.noChange, ...remove, "--yes");
  });

  it("have a server that waits out its former lease, beyond the deadline of a call", async () => {
    const first = server("a", { leaseMs: 6_000 });
    await first.register();
    first.close();
    await server("a", { deadlineMs: 4_000 }).register();
  });

  describe("in the example for Idempotency-Key", () => {
    const children = new Map<string, ChildProcess>();
    afterEach(() => {
      for (const child of children.values()) child.kill("SIGKILL");
    });

    async function start(name: string, port: number, directory: string): Promise<void> {
      const env = { ...process.env, HOLDFAST_ENDPOINTS: cluster.endpoints };
      const child = spawn(process.execPath, [EXAMPLE, name, String(port), directory], {
        env,
        stdio: ["ignore", "pipe", "inherit"],
      });
      children.set(name, child);
      child.once("exit", (code) => code === 75 && void start(name, port, directory));
      await event(child.stdout, "data");
    }

    const post = (
      port: number,
      id: string,
      body: string,
      { method = "POST", path = "/", account = "anna" } = {},
    ) =>
      until(`request ${id} has a final response`, WITHIN_MS, async () => {
        const options = { method, body, headers: { "Idempotency-Key": id, "X-Account": account } };
        const read = async (response: Response) => `${response.status} ${await response.text()}`;
        const response = await fetch(`http://127.0.0.1:${port}${path}`, options)
          .then(read)
          .catch(() => "503");
        return /^(409|503)/.test(response) ? null : response;
      });

    it("take effect once, though each goes to two servers at once, and servers are killed", async () => {
      assert.ok(readFileSync(EXAMPLE, "utf8").trimEnd().split("\n").length <= 30);
      const directory = join(cluster.folder, "payments");
      const ports = await freePorts(2);
      await Promise.all(ports.map((port) => start(`pay-${port}`, port, directory)));
      const paid: string[] = [];
      let [amounts, isOver] = [0, false];
      const client = async () => {
        while (!isOver) {
          const amount = String(++amounts);
          const [first = "", second] = await Promise.all(ports.map((port) => post(port, amount, amount)));
          assert.match(first, new RegExp(`^201 .*"amount":${amount}}`));
          assert.equal(second, first);
          paid.push(first.slice(4).trim());
        }
      };
      const killer = async () => {
        for (const port of ports) {
          const before = paid.length;
          await until("payments are made", WITHIN_MS, () => paid.length > before + 20);
          children.get(`pay-${port}`)?.kill("SIGKILL");
          await start(`pay-${port}`, port, directory);
        }
      };
      await Promise.all([killer().finally(() => (isOver = true)), ...Array.from({ length: 8 }, client)]);
      const files = readdirSync(directory).filter((name) => !name.startsWith("."));
      assert.deepEqual(files.map((name) => readFileSync(join(directory, name), "utf8")).sort(), paid.sort());
      const [port = 0] = ports;
      assert.match(await post(port, "1", "500"), /^422 /);
      assert.match(await post(port, "1", "1", { method: "DELETE" }), /^422 /);
      assert.match(await post(port, "1", "1", { path: "/refund" }), /^422 /);
      assert.match(await post(port, "1", "500", { account: "ben" }), /^201 .*"amount":500}/);
      for (const each of ports) assert.match(await post(each, "free", "0"), /^402 .*above zero/);
    });
  });
});
