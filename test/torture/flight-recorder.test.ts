import assert from "node:assert/strict";
import { failoverRow } from "../../src/admin/failovers.js";
import type { Handle, Session } from "../../src/client/index.js";
import type { ClusterNode } from "../simulation/cluster-world/cluster-node.js";
import { v1 } from "../../src/wire/index.js";
import { repeats, seedOr } from "../soak.js";
import { TransferWorld } from "./transfer-world.js";

const SEED = seedOr(1);
const SEEDS = Number(process.env["RUNS"] ?? repeats(1, 2));
const RANGE = { offset: 0, length: 1 };

/** What is on record, and some of its phases in milliseconds. */
interface Recorded {
  readonly record: v1.IFailoverRecord;
  readonly detectMs: number;
  readonly electMs: number;
  readonly fenceMs: number;
}

/** A session that appends all the time, and whoever owns it. */
interface Scene {
  readonly world: TransferWorld;
  readonly session: Session;
  readonly handle: Handle;
  readonly owner: ClusterNode;
  readonly others: readonly ClusterNode[];
}

/** In virtual time, where a figure is the same on every machine. */
describe(`flight recorder: its phases add up to what a client saw (SEED=${SEED})`, () => {
  /** Does the harm while a client appends. What it waits for, and what is on record of it, are the same. */
  async function recorded(seed: number, harm: (scene: Scene) => Promise<unknown>): Promise<Recorded> {
    const world = new TransferWorld(seed);
    return world.drive(
      (async () => {
        await world.startMoving();
        const session = await world.library("writer");
        const handle = await session.open("ca:/recorded", { disposition: "create" });
        const isOwner = ({ name }: ClusterNode) => name === session.owner;
        const owner = world.nodes.find(isOwner);
        assert(owner);
        const others = world.nodes.filter((node) => node !== owner);
        let gapMs = 0;
        let after = 0;
        const appending = (async () => {
          for (let last = world.nowMs; after < 3; last = world.nowMs) {
            await handle.append(new Uint8Array(1));
            // Not the longest append: one that waits for a disk can outlast a planned move.
            if (handle.owner !== owner.name && after++ === 0) gapMs = world.nowMs - last;
          }
        })();
        await world.pass(30);
        await harm({ world, session, handle, owner, others });
        await appending;
        const record = (): v1.IFailoverRecord => [...world.state.failovers()].at(-1) ?? {};
        await world.until("it was measured", () => record().sessionsMeasured === 1);
        await world.pass(500);
        const { detectUs, electUs, fenceUs, reassignUs, reclaimUs, betweenUs, clientGapUs } = record();
        const phases = [detectUs, electUs, fenceUs, reassignUs, reclaimUs, betweenUs].map(
          (us) => (us ?? 0) / 1_000,
        );
        const pauseMs = phases.reduce((sum, ms) => sum + ms, 0);
        const told = JSON.stringify({ gapMs, pauseMs, ...record() });
        if (process.env["SHOW"]) console.log(told);
        assert.ok(Math.abs((clientGapUs ?? 0) / 1_000 - gapMs) < 0.01, told);
        assert.ok(Math.abs(pauseMs - gapMs) < 0.01, told);
        const [detectMs = 0, electMs = 0, fenceMs = 0, reassignMs = 0] = phases;
        assert.ok(reassignMs > 0, told);
        return { record: record(), detectMs, electMs, fenceMs };
      })(),
    );
  }

  /** Long enough before the harm for the handover to be no part of it. */
  async function leadBy(world: TransferWorld, node: ClusterNode | undefined): Promise<void> {
    assert(node);
    await world.leadBy(node);
    await world.pass(1_000);
  }

  const forEachSeed = (name: string, run: (seed: number) => Promise<void>) =>
    it(name, async () => {
      for (let seed = SEED; seed < SEED + SEEDS; seed++) await run(seed);
    });

  forEachSeed("a handle that was moved alone is a session that moved", async (seed) => {
    const { record } = await recorded(seed, ({ world, handle, others }) =>
      world.move(handle, others[0]?.name ?? ""),
    );
    const { kind, sessions, handles, sessionsBack, sessionsLost } = record;
    assert.deepEqual([kind, sessions, handles, sessionsBack, sessionsLost], ["transfer", 1, 1, 1, 0]);
  });

  forEachSeed("a planned transfer: there was nothing to detect", async (seed) => {
    const { record, detectMs, electMs } = await recorded(seed, ({ world, session, others }) =>
      world.transfer({ sessionId: session.id, to: others[0]?.name ?? "" }),
    );
    assert.deepEqual([record.kind, detectMs, electMs], ["transfer", 0, 0]);
  });

  /** Each has the holder take a lock, and returns how the waiter waits for it. */
  const byName = (name: string) => async (holder: Session, waiter: Session) => {
    const lock = await holder.lock(name);
    return { wait: () => waiter.lock(name), release: () => lock.release() };
  };
  const byRange =
    (wait: (handle: Handle) => Promise<unknown>) => async (holder: Session, waiter: Session) => {
      const held = await holder.open("ca:/ledger", { disposition: "create" });
      await held.lock(RANGE);
      const wanted = await waiter.open("ca:/ledger");
      return { wait: () => wait(wanted), release: () => held.unlock(RANGE) };
    };
  const waits = (world: TransferWorld) => ({
    "a named lock": byName("job"),
    "the lock of a file": byName("ca:/job"),
    "a range": byRange((handle) => handle.lock(RANGE)),
    "a range, by trying again and again": byRange(async (handle) => {
      while (!(await handle.tryLock(RANGE))) await world.pass(100);
    }),
  });

  for (const what of [
    "a named lock",
    "the lock of a file",
    "a range",
    "a range, by trying again and again",
  ] as const)
    forEachSeed(`a wait for ${what} is no pause`, (seed) => {
      const world = new TransferWorld(seed);
      const run = async () => {
        await world.startMoving();
        const [holder, waiter] = [await world.library("holder"), await world.library("waiter")];
        const { wait, release } = await waits(world)[what](holder, waiter);
        const waiting = wait();
        await world.pass(1_000);
        const to = world.nodes.find(({ name }) => name !== waiter.owner)?.name ?? "";
        await world.transfer({ sessionId: waiter.id, to });
        await world.pass(3_000);
        await release();
        await waiting;
        await world.pass(1_000);
        const row = failoverRow(new v1.FailoverRecord([...world.state.failovers()].at(-1)));
        assert.ok(row.measured === 1 && row.pauseMs < 1_000, JSON.stringify(row));
      };
      return world.drive(run());
    });

  for (const how of ["killed", "stopped"] as const) {
    const end = (node: ClusterNode) => (how === "killed" ? node.crash(false) : node.pause(true));

    forEachSeed(
      `an owner that is ${how}: its lease, then the margin, and nobody was elected`,
      async (seed) => {
        const { record, detectMs, electMs, fenceMs } = await recorded(
          seed,
          async ({ world, owner, others }) => {
            await leadBy(world, others[0]);
            end(owner);
          },
        );
        assert.equal(record.kind, "failover");
        assert.ok(detectMs > 500 && fenceMs >= 100 && fenceMs < 300 && electMs === 0, JSON.stringify(record));
      },
    );

    forEachSeed(`an owner that leads and is ${how}: the election is part of it`, async (seed) => {
      const { record, electMs } = await recorded(seed, async ({ world, owner }) => {
        await leadBy(world, owner);
        end(owner);
      });
      assert.ok(electMs > 0, JSON.stringify(record));
    });
  }
});
