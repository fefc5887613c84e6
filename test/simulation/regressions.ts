import assert from "node:assert/strict";
import type { CoordinatorClient } from "../../src/coordinator/api.js";
import { gate } from "../../src/coordinator/command-gate.js";
import { growsState } from "../../src/replica/log-record.js";
import type { MemoryFaults } from "../../src/testing/memory/memory-vfs.js";
import { ErrorCode, errorDetail, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { reject } from "../client/fake-cluster.js";
import { opened } from "../client/started.js";
import { guidOf, quiet, TestClient, World } from "../filenode/world.js";
import type { REGRESSION_BUGS } from "../mutants/bugs/regressions.js";
import { House, LEASE_MS } from "../coordinator/house.js";
import { type Client, World as StateWorld } from "../state/harness.js";

/** What goes wrong on the way to the log, or in the storage. */
interface Trouble {
  command?: (command: v1.ICommand) => v1.IErrorDetail | null;
  query?: (query: v1.IStateQuery) => v1.IErrorDetail | null;
  storage?: MemoryFaults;
}

/** Alice at n1 has the file f open. */
async function stage(trouble: Trouble = {}) {
  const world = new World();
  world.init();
  const inner = world.coordinator.client();
  const coordinator: CoordinatorClient = {
    ...inner,
    execute: async (command, ...more) => {
      const error = gate(command) ?? trouble.command?.(command);
      return error ? { error } : inner.execute(command, ...more);
    },
    query: async (...asked) => {
      const error = trouble.query?.(asked[0]);
      return error ? { error } : inner.query(...asked);
    },
  };
  const faults: MemoryFaults = (...operation) => trouble.storage?.(...operation);
  const n1 = await world.start("n1", { coordinator, faults });
  const n2 = await world.start("n2", { coordinator });
  const alice = await TestClient.make(1).open(n1);
  const open = await alice.openFile("f");
  const pass = async () => {
    for (let round = 0; round < 5; round++) {
      await quiet();
      world.time.advance(1_000);
    }
    await quiet();
  };
  /** Fails unless the call has a response within a few seconds. */
  const ends = <T>(call: Promise<T>) => Promise.race([call, pass().then(() => assert.fail("no response"))]);
  return { world, n1, n2, alice, open, handle: open.handle ?? null, trouble, pass, ends };
}

/** For each bug its situation, without chance: it passes on the product, and fails with the bug planted. */
export const situations: Record<keyof typeof REGRESSION_BUGS, () => Promise<void>> = {
  async lockAnswerRejected() {
    const { n2, alice, handle, ends } = await stage();
    const bob = await TestClient.make(2).open(n2);
    await bob.openFile("f", { createGuid: guidOf("bob") });
    const lock = { handle, elements: [{ length: 1, exclusive: true, failImmediately: true }] };
    await ends(alice.must({ lock }, { request: alice.requestId() }));
  },

  async pingHidesLostSession() {
    const { n1, alice } = await stage();
    n1.lease.giveUp();
    assert.equal((await alice.ask({ ping: {} })).error?.code, ErrorCode.NOT_OWNER);
  },

  async takeoverNotRetried() {
    const { world, n1, n2, alice, trouble, ends } = await stage();
    trouble.storage = (operation) => (operation === "makeDirectory" ? new Promise(() => {}) : undefined);
    void alice.ask({ makeDirectory: { share: "demo", path: "d" } }, { request: alice.requestId() });
    await quiet();
    const errors = [errorDetail(ErrorCode.NO_QUORUM, "no leader")];
    trouble.query = ({ sessionId, stale }) => (sessionId && !stale ? (errors.pop() ?? null) : null);
    world.kill(n1);
    await quiet();
    assert.deepEqual(errors, [], "the takeover has met the error");
    assert.equal((await ends(alice.resume(n2))).error ?? null, null);
    assert.ok((await n2.vfs.stat("d"))?.directory);
  },

  async fileClosedStored() {
    for (const dies of [true, false]) {
      const { world, n1, n2, alice, open, handle } = await stage();
      if (dies) world.kill(n1);
      else alice.hangUp();
      await quiet();
      await alice.resume(dies ? n2 : n1);
      const request = alice.requestId();
      await alice.refused(ErrorCode.FILE_CLOSED, { close: { handle } }, { request });
      const again = await alice.reconnect(open, "f");
      await alice.must({ close: { handle: again.handle ?? null } }, { request, replay: true });
      await alice.openFile("f", { createGuid: guidOf("alone"), shareMode: {} });
    }
  },

  async takenBackTwice() {
    const { alice, open, handle, trouble, pass } = await stage();
    trouble.storage = (operation) => {
      if (operation === "write") throw new HoldfastError(ErrorCode.SHARE_UNAVAILABLE, "the mount is gone");
    };
    const append = { write: { handle, data: Buffer.from("once"), append: true } };
    const request = alice.requestId();
    await alice.refused(ErrorCode.OUTCOME_UNKNOWN, append, { request });
    delete trouble.storage;
    // The repeat takes the first attempt back, which the node had also noted for its next round of retries.
    await alice.must(append, { request, replay: true });
    await alice.write(open, 0, "kept");
    await pass();
    assert.equal(await alice.read(open), "kept");
  },

  async appendOffsetShared() {
    const world = new StateWorld();
    world.file("f");
    const [a, b] = [world.client("a"), world.client("b")];
    const [mine, theirs] = [world.opened(a, { path: "f" }), world.opened(b, { path: "f" })];
    // Both have seen the file empty.
    const seen = { offset: 0, length: 5, begunRevision: world.index };
    const append = (client: Client, { id: handleId = null }: v1.IHandleRecord) =>
      world.run({
        beginEffect: {
          fence: world.fence(client),
          effect: { kind: v1.EffectKind.EFFECT_APPEND, handleId, ...seen },
        },
      });
    const { id: effectId = 0, owner = "", ownerIncarnation = 0 } = append(b, theirs).effect?.effect ?? {};
    const finishEffect = { node: owner, nodeIncarnation: ownerIncarnation, effectId, size: 5 };
    assert.equal(world.run({ finishEffect }).error ?? null, null);
    assert.equal(append(a, mine).error?.code, ErrorCode.NOT_READY);
  },

  async repeatUnmarked() {
    const { world, cluster, session } = await opened();
    const errors = [reject(ErrorCode.LEASE_LOST, "no lease")];
    // A node looks at the name first: for a removal that it has made, only a marked repeat gets the stored response.
    cluster.interfere = ({ remove, context }) => {
      if (!remove) return null;
      return (
        errors.pop() ?? (context?.replay ? { done: {} } : reject(ErrorCode.OBJECT_NAME_NOT_FOUND, "gone"))
      );
    };
    await world.settle(session.remove("demo:/b"));
    assert.deepEqual(errors, []);
  },

  async resumeNeedsSpace() {
    const { world, n1, n2, alice, open, trouble } = await stage();
    world.kill(n1);
    await quiet();
    let batches = 0;
    trouble.command = (command) => {
      if (command.batch) batches++;
      const isRejected = growsState(v1.Command.encode(command).finish());
      return isRejected ? errorDetail(ErrorCode.DISK_FULL, "the leader's disk is full") : null;
    };
    alice.dial(n2);
    alice.channelSequence += 1;
    const reconnects = [
      { handleId: open.handle?.persistent ?? null, createGuid: guidOf("f"), persistent: true },
    ];
    await alice.must({ attach: { resume: { context: alice.context() }, reconnects } });
    assert.equal(batches, 1);
  },

  async parkedLockUndrained() {
    const { n1, n2, alice, handle, trouble } = await stage();
    const bob = await TestClient.make(2).open(n1);
    const his = (await bob.openFile("f", { createGuid: guidOf("bob") })).handle ?? null;
    const carol = await TestClient.make(3).open(n1);
    const hers = (await carol.openFile("f", { createGuid: guidOf("carol") })).handle ?? null;
    const lockFirstByte = (how: v1.ILockElement) =>
      carol.must(
        { lock: { handle: hers, elements: [{ length: 1, ...how }] } },
        { request: carol.requestId() },
      );
    await lockFirstByte({ exclusive: true });
    let land = () => {};
    const landing = new Promise<void>((resolve) => (land = resolve));
    trouble.storage = (operation) => (operation === "write" ? landing : undefined);
    const write = bob.must({ write: { handle: his, offset: 1, data: new Uint8Array(1) } });
    const request = alice.requestId();
    void alice.ask({ lock: { handle, elements: [{ length: 2, exclusive: true }] } }, { request });
    await quiet();
    alice.hangUp();
    await quiet();
    const unlock = lockFirstByte({ unlock: true });
    await quiet();
    assert.equal((await alice.resume(n2)).error ?? null, null);
    const isGranted = async () => !!(await alice.must({ resolve: { request } })).resolve?.response?.lock;
    assert.equal(await isGranted(), false, "granted while a write to the range is in flight");
    land();
    await Promise.all([write, unlock]);
    await quiet();
    assert.equal(await isGranted(), true);
  },

  async revokersOfAnySet() {
    const house = await House.of(1);
    const { raftId } = await house.cluster.ready();
    await house.fileNode("n1");
    const lease = { node: "n1", incarnation: 1, leaseEpoch: house.state().node("n1")?.leaseEpoch ?? 0 };
    const isDownAfterRevocationBy = async (member: number) => {
      house.coordinators.get(raftId)?.detector.revoked(member, lease);
      await house.cluster.world.pass(LEASE_MS);
      return house.state().node("n1")?.status === v1.NodeStatus.NODE_DOWN;
    };
    assert.equal(await isDownAfterRevocationBy(4), false);
    assert.equal(await isDownAfterRevocationBy(2), false, "declared down by one voter and a former member");
    assert.equal(await isDownAfterRevocationBy(3), true);
  },
};
