import assert from "node:assert/strict";
import { connect, type Handle, type Session } from "../../src/client/index.js";
import { askInTurn, REPEAT_AFTER_MS } from "../../src/admin/ask.js";
import { TestCluster, until } from "./cluster.js";
import { repeats } from "../soak.js";
import { noteRepeat } from "../repeated.js";

/** A failover as `holdfast failovers -o json` shows it. */
interface Row {
  readonly id: string;
  readonly kind: string;
  readonly cause: string;
  readonly from: string;
  readonly to: string[];
  readonly detectMs: number;
  readonly electMs: number;
  readonly fenceMs: number;
  readonly reassignMs: number;
  readonly reclaimMs: number;
  readonly betweenMs: number;
  readonly pauseMs: number;
  readonly clientGapMs: number | null;
  readonly sessions: number;
  readonly handles: number;
  readonly back: number;
  readonly measured: number;
}

const MOVES = repeats(2, 5);
/**
 * A client's own figure comes a moment after its first response, or is left out: of a machine that is busy with other things it may
 * come too late. What never agrees fails.
 */
const TRIES_MAX = 4;
/** Figures are kept in whole microseconds. */
const ROUNDED_MS = 0.01;

/** A client that writes without a pause, and what it can have waited around the latest change of its owner. */
class Busy {
  /** From its last response seen here to its return, and from the question before that answer to the next answer. */
  leastMs = 0;
  mostMs = 0;
  answers = 0;
  #stopped = false;
  readonly #loop: Promise<void>;

  constructor(session: Session, handle: Handle) {
    let backMs = 0;
    session.on("reconnected", () => (backMs = performance.now()));
    this.#loop = (async () => {
      let askedMs = performance.now();
      for (let respondedMs = askedMs; !this.#stopped; this.answers++) {
        const nextMs = performance.now();
        await handle.write(0, new Uint8Array(512));
        if (backMs !== 0) {
          this.leastMs = backMs - respondedMs;
          this.mostMs = performance.now() - askedMs;
        }
        backMs = 0;
        askedMs = nextMs;
        respondedMs = performance.now();
      }
    })();
  }

  async twoMore(): Promise<void> {
    const before = this.answers;
    await until("the client goes on", 60_000, () => this.answers >= before + 2);
  }

  stop(): Promise<void> {
    this.#stopped = true;
    return this.#loop;
  }
}

/** A failover with its record, and what this process saw of it. */
interface Recorded {
  readonly row: Row;
  readonly from: string;
  readonly leastMs: number;
  readonly mostMs: number;
}

/** With real processes. How long the phases are, and what they are made of, is tested in virtual time. */
describe("flight recorder: the phases add up to what a client saw", function () {
  this.timeout(400_000);
  // Each case begins where the one before has left the cluster.
  this.bail(true);
  let cluster: TestCluster;
  let session: Session;
  let handle: Handle;
  let busy: Busy;

  before(async () => {
    cluster = await TestCluster.start();
    session = await connect({ nodes: cluster.nodes.map((node) => node.grpc), deadlineMs: 60_000 });
    handle = await session.open("demo:/recorded", { disposition: "open-if" });
    busy = new Busy(session, handle);
    await busy.twoMore();
  });
  after(async () => {
    await busy?.stop().catch(() => undefined);
    await session?.close({ deadlineMs: 2_000 });
    await cluster?.destroy();
  });

  const failovers = () => cluster.items<Row>("failovers");
  const others = () => cluster.nodes.map((node) => node.name).filter((name) => name !== session.owner);

  /** Does the harm, and answers the record of it with the gap that this process measured. */
  async function recorded(harm: () => Promise<void> | void): Promise<Recorded> {
    await busy.twoMore();
    const known = new Set((await failovers()).map((row) => row.id));
    const { owner: from, epoch } = session;
    await harm();
    await until("the session has moved", 60_000, () => session.epoch > epoch && session.state === "ready");
    await busy.twoMore();
    const { leastMs, mostMs } = busy;
    const row = await until("the record is complete", 60_000, async () => {
      const fresh = (await failovers()).filter((each) => !known.has(each.id));
      const complete = fresh.find((each) => each.measured > 0);
      // At the deadline this is what the failure tells.
      if (complete === undefined) throw new Error(JSON.stringify(fresh));
      return complete;
    });
    return { row, from, leastMs, mostMs };
  }

  /** Does it until record and client agree, and answers that run. */
  async function agreeing(attempt: () => Promise<Recorded>): Promise<Recorded> {
    for (let tries = 1; ; tries++) {
      const run = await attempt();
      try {
        agrees(run);
        return run;
      } catch (disagreement) {
        if (tries === TRIES_MAX) throw disagreement;
        noteRepeat(String(disagreement));
        await restart(run.from);
      }
    }
  }

  function agrees({ row, leastMs, mostMs }: Recorded): void {
    const told = `client ${leastMs.toFixed(3)} to ${mostMs.toFixed(3)} ms, record ${JSON.stringify(row)}`;
    const { clientGapMs } = row;
    assert.ok(
      clientGapMs !== null && clientGapMs >= leastMs - ROUNDED_MS && clientGapMs <= mostMs + ROUNDED_MS,
      told,
    );
    assert.ok(Math.abs(row.pauseMs - clientGapMs) < ROUNDED_MS, told);
    const sum = row.detectMs + row.electMs + row.fenceMs + row.reassignMs + row.reclaimMs + row.betweenMs;
    assert.ok(Math.abs(sum - row.pauseMs) < ROUNDED_MS, told);
    assert.deepEqual([row.sessions, row.handles, row.back], [1, 1, 1], told);
  }

  async function restart(name: string): Promise<void> {
    await cluster.kill(name);
    cluster.startNode(name);
    await cluster.untilReady([name]);
  }

  async function leadBy(wanted: string): Promise<void> {
    if ((await cluster.leader()) === wanted) return;
    await cluster.cli("leader", "move", "--to", wanted);
    await until(`${wanted} leads`, 60_000, async () => (await cluster.leader()) === wanted);
  }

  it("kill -9 of the owner", async () => {
    const { row, from } = await agreeing(async () => {
      await leadBy(others()[0] ?? "");
      return recorded(() => cluster.signal(session.owner, "SIGKILL"));
    });
    assert.deepEqual([row.kind, row.from], ["failover", from]);
    await restart(from);
  });

  it("kill -9 of the owner that leads", async () => {
    const { from } = await agreeing(async () => {
      await leadBy(session.owner);
      return recorded(() => cluster.signal(session.owner, "SIGKILL"));
    });
    await restart(from);
  });

  it("a stopped owner, which nobody sees die", async () => {
    const { from } = await agreeing(async () => {
      await leadBy(others()[0] ?? "");
      return recorded(() => cluster.signal(session.owner, "SIGSTOP"));
    });
    await restart(from);
  });

  it("planned transfers", async () => {
    for (let i = 0; i < MOVES; i++)
      await agreeing(() =>
        cluster.undisturbed(async () => {
          const to = others()[i % 2] ?? "";
          const run = await recorded(async () => {
            const result = await cluster.cli("transfer", "--session", String(session.id), "--to", to);
            assert.equal(result.code, 0, result.stderr);
          });
          const { kind, detectMs, electMs } = run.row;
          assert.deepEqual([kind, detectMs, electMs, run.row.to], ["transfer", 0, 0, [to]]);
          return run;
        }),
      );
  });

  it("a forced transfer away from an owner that does not answer goes where the operator said", async () => {
    let operations = 0;
    let to = "";
    const { row, from } = await agreeing(async () => {
      to = others()[1] ?? "";
      await leadBy(others()[0] ?? "");
      // The operation carries its id: the stopped node is asked first, and the next one when it does not answer.
      const endpoints = [session.owner, to].map((name) => cluster.node(name).grpc);
      const operationId = `op-forced-${++operations}`;
      return recorded(async () => {
        cluster.signal(session.owner, "SIGSTOP");
        // As the command line asks, without the start of a process: on a busy machine that alone takes a lease.
        const request = { sessionId: Number(session.id), to, force: true, reason: "it hangs" };
        const named = { ...request, operationId };
        const begun = await askInTurn({ endpoints, timeoutMs: 60_000 }, "Transfer", named, REPEAT_AFTER_MS);
        assert.equal(begun.id, operationId);
      });
    });
    assert.deepEqual([row.kind, row.from, row.to, session.owner], ["forced", from, [to], to]);
    await restart(from);
  });

  it("an owner that is back before its lease ran out", async () => {
    await agreeing(() =>
      recorded(async () => {
        const owner = session.owner;
        await cluster.kill(owner);
        cluster.startNode(owner);
      }),
    );
  });

  it("survives the restart of every node, and is told in words", async () => {
    const before = await failovers();
    for (const { name } of cluster.nodes) await cluster.kill(name, "SIGKILL");
    cluster.startAll();
    await cluster.untilReady();
    const after = await failovers();
    for (const row of before)
      assert.deepEqual(after.find((each) => each.id === row.id)?.pauseMs, row.pauseMs);
    const whole = before.find((row) => row.sessions === 1 && row.back === 1 && row.detectMs > 0);
    const told = await cluster.cli("failovers", "show", whole?.id ?? "");
    assert.equal(told.code, 0, told.stderr);
    assert.match(told.stdout, /1 reconnected, 0 moved again, 0 did not reconnect, 0 are awaited/);
    assert.match(told.stdout, /detect +\d+\.\d ms/);
    assert.match(told.stdout, /client pause +\d+\.\d ms/);
  });
});
