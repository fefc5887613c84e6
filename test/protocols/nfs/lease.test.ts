import assert from "node:assert/strict";
import { Lease } from "../../../src/protocols/nfs/lease.js";
import { limits } from "../../../src/wire/limits.js";
import { quiet } from "../../filenode/world.js";
import { NfsTalker, recordOf } from "./client.js";
import * as ops from "./operations.js";
import { HOST, useNfs } from "./world.js";

describe("the lease of an NFS client", () => {
  const at = useNfs();

  /** Writes wait in the storage until the returned function is called. */
  function stall(): () => void {
    let resume = () => {};
    const stalled = new Promise<void>((resolve) => (resume = resolve));
    at.world.storageFaults = (operation) => (operation === "write" ? stalled : undefined);
    return resume;
  }

  /** A client on a connection that others use too, whose requests do not let time pass. */
  async function holder(wire = at.world.connect(), name = "holder") {
    const talker = await new NfsTalker(async () => wire, name).mount();
    const file = await talker.create(name);
    await talker.on(file.fh, ops.lock(file.stateid));
    const writing = (slot: number) => [
      talker.nextSequence(slot),
      ops.putfh(file.fh),
      ops.write(file.stateid, slot, "x"),
    ];
    const isLocked = async () =>
      (await (await at.world.mount("rival")).statusOn(file.fh, ops.lockt())) === "DENIED";
    return { talker, file, wire, writing, isLocked };
  }

  async function pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 1_000) {
      await quiet();
      at.world.pass(1_000);
    }
    await quiet();
  }

  it("does not run while a request is in flight, and begins again with the response", async () => {
    const { wire, writing, isLocked } = await holder();
    const resume = stall();
    void wire.send(recordOf(writing(1)));
    await pass(2 * limits.nfsStateMs);
    resume();
    await pass(limits.nfsStateMs - 2_000);
    assert.equal(await isLocked(), true);
    await pass(3_000);
    assert.equal(await isLocked(), false);
  });

  it("does not run while the node does not read the connection, which other clients have filled", async () => {
    const waiting = await holder();
    const busy = [await holder(waiting.wire, "busy"), await holder(waiting.wire, "busier")];
    const resume = stall();
    for (const { wire, writing } of busy)
      for (let slot = 0; slot < 40; slot++) void wire.send(recordOf(writing(slot)));
    await pass(2 * limits.nfsStateMs);
    assert.equal(await waiting.isLocked(), true);
    resume();
  });

  it("ends for a client that has died with responses unread", async () => {
    let isDead = false;
    const wire = at.world.connect(HOST, "n1", () => (isDead ? new Promise(() => {}) : undefined));
    const { talker, file, isLocked } = await holder(wire);
    isDead = true;
    for (let slot = 0; slot < 32; slot++)
      void wire.send(
        recordOf([talker.nextSequence(slot), ops.putfh(file.fh), ops.read(file.stateid, 0, 2 ** 20)]),
      );
    await pass(limits.nfsUnreadMs + 1_000);
    assert.equal(await wire.call(recordOf([], { procedure: 0 })), null);
    assert.equal(await isLocked(), true);
    await pass(limits.nfsStateMs + 2_000);
    assert.equal(await isLocked(), false);
  });

  it("outlives a suspend of its node, if a request waits on the connection", () => {
    const timers: (() => void)[] = [];
    let nowMs = 0;
    const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs };
    const after = (_: number, run: () => void) => ({ cancel: () => {}, run: timers.push(run) });
    const lease = new Lease({ clock, scheduler: { after, soon() {} } }, 10_000, () => 0, assert.fail);
    nowMs = 60_000;
    timers.shift()?.();
    lease.hold();
    lease.renew();
    timers.shift()?.();
    assert.equal(timers.length, 1);
  });
});
