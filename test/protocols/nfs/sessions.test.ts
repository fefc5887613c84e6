import assert from "node:assert/strict";
import { AcceptFloor } from "../../../src/protocols/nfs/accept-floor.js";
import { requestIdOf, SESSION_NUMBER_MAX } from "../../../src/protocols/nfs/ids.js";
import { limits } from "../../../src/wire/limits.js";
import { NfsTalker, recordOf } from "./client.js";
import * as ops from "./operations.js";
import { HOST, useNfs } from "./world.js";

describe("NFS clients and sessions", () => {
  const at = useNfs();
  const sessions = () => [...at.world.coordinator.state.sessions()];

  it("a client is one POSIX session, confirmed at every node, whose server is the same", async () => {
    const { world, a } = at;
    const [first] = await a.alone(ops.exchangeId("a", 1));
    await world.failOver();
    assert.deepEqual(await a.alone(ops.exchangeId("a", 1)), [first]);
    assert.equal(first.isConfirmed, true);
    assert.deepEqual(
      sessions().map(({ posix, principal, clientName, owner }) => [posix, principal, clientName, owner]),
      [[true, "user:anna", "a (192.0.2.1)", "n2"]],
    );
  });

  it("grants a persistent session within its limits, and the same one to a retry", async () => {
    const [made] = await at.a.alone(ops.createSession(at.a.clientId, 2, { slots: 1000 }));
    assert.deepEqual(
      [made.flags, made.slots, made.operations],
      [1, limits.slotsPerSession, limits.nfsOperationsMax],
    );
    assert.deepEqual(await at.a.alone(ops.createSession(at.a.clientId, 2, { slots: 1000 })), [made]);
    for (const number of [1, 4])
      assert.equal((await at.a.send([ops.createSession(at.a.clientId, number)])).status, "SEQ_MISORDERED");
    assert.equal((await at.a.send([ops.createSession(7n, 1)])).status, "STALE_CLIENTID");
  });

  it("keeps opens and locks in a new session", async () => {
    const { a, world } = at;
    const file = await a.create("f");
    const locked = await a.on(file.fh, ops.lock(file.stateid));
    await a.alone(ops.destroySession(a.sessionId));
    assert.equal(await a.status(), "BADSESSION");
    await a.newSession(2);
    assert.equal(await (await world.mount("b")).statusOn(file.fh, ops.lockt()), "DENIED");
    await a.on(file.fh, ops.unlock(locked));
  });

  it("a slot takes the next sequence id, or the last one again", async () => {
    const { a } = at;
    const on = async (slot: number, id: number) =>
      (await a.send([ops.sequence(a.sessionId, slot, id)])).status;
    const answers = [
      await on(1, 0),
      await on(1, 2),
      await on(1, 1),
      await on(1, 1),
      await on(1, 2),
      await on(1, 1),
    ];
    assert.deepEqual(answers, ["SEQ_MISORDERED", "SEQ_MISORDERED", "OK", "OK", "OK", "SEQ_MISORDERED"]);
    assert.equal(await on(limits.slotsPerSession, 1), "BADSLOT");
    await at.world.failOver();
    assert.deepEqual([await on(1, 2 ** 32 - 2), await on(1, 2 ** 32 - 1)], ["OK", "BADSESSION"]);
  });

  it("request ids grow with session, sequence id and place, and stay exact", () => {
    const idOf = (number: number, sequenceId: number, place: number) =>
      requestIdOf({ clientId: 1n, number, lane: 0, slots: 1 }, 0, sequenceId, place).sequence ?? 0;
    const last = limits.nfsOperationsMax - 1;
    assert.equal(idOf(1, 1, last) + 1, idOf(1, 2, 0));
    assert.equal(idOf(1, 2 ** 32 - 1, last) + 1, idOf(2, 0, 0));
    assert.equal(idOf(SESSION_NUMBER_MAX, 2 ** 32 - 1, last), Number.MAX_SAFE_INTEGER);
  });

  it("a late copy of a write does not run again", async () => {
    const { a } = at;
    const file = await a.create("f");
    const early = [a.nextSequence(5), ops.putfh(file.fh), ops.write(file.stateid, 0, "old")];
    const large = [a.nextSequence(6), ...early.slice(1), ops.read(file.stateid, 0, 8192)];
    await a.write(file, 8192, "x");
    for (const request of [early, large]) assert.equal((await a.send(request)).status, "OK");
    await a.write(file, 0, "new");
    assert.equal((await a.send(early)).status, "OK");
    assert.equal((await a.send(large)).status, "RETRY_UNCACHED_REP");
    assert.match(await a.read(file), /^new/);
  });

  it("a retry waits for its first attempt, and gets its response", async () => {
    const { a, world } = at;
    const b = await world.mount("b");
    const [mine, theirs] = [await a.create("f"), await b.open("f")];
    const held = await b.on(theirs.fh, ops.lock(theirs.stateid));
    const request = [a.nextSequence(3), ops.putfh(mine.fh), ops.lock(mine.stateid, { blocks: true })];
    const both = Promise.all([a.send(request), a.send(request)]);
    await b.on(theirs.fh, ops.unlock(held));
    const [first, second] = await both;
    assert.deepEqual([first.status, first.results], ["OK", second.results]);
  });

  it("a CREATE_SESSION that arrives after its host has rebooted leaves the new boot alone", async () => {
    const { world } = at;
    const wire = world.connect(HOST, "n2");
    const [{ clientId, sequenceId }] = await new NfsTalker(async () => wire).alone(ops.exchangeId("late", 1));
    const rebooted = await world.talker("late", HOST, 2).mount();
    const file = await rebooted.create("locked");
    await rebooted.on(file.fh, ops.lock(file.stateid));
    assert.equal(await wire.call(recordOf([ops.createSession(clientId, sequenceId)])), null);
    assert.equal(await rebooted.statusOn(file.fh, ops.read(file.stateid)), "OK");
    assert.equal(await at.a.statusOn(file.fh, ops.lockt()), "DENIED");
  });

  it("a reboot ends the state of the host's former boot, but not that of its namesake elsewhere", async () => {
    const { a, world } = at;
    const clone = await world.mount("a", "192.0.2.2");
    const [file, other] = [await a.create("f"), await clone.create("g")];
    await a.on(file.fh, ops.lock(file.stateid));
    await clone.on(other.fh, ops.lock(other.stateid));
    world.moveAddress(false);
    const rebooted = await world.talker("a", "192.0.2.1", 2).mount();
    assert.equal(await rebooted.statusOn(file.fh, ops.lockt()), "OK");
    assert.equal(await rebooted.statusOn(other.fh, ops.lockt()), "DENIED");
    assert.equal(await a.status(), "BADSESSION");
  });

  it("a cluster of another uid, as after a restore, tells a client that its state is gone, and frees it", async () => {
    const { a, world } = at;
    const file = await a.create("f");
    await a.on(file.fh, ops.lock(file.stateid));
    world.clusterUid = "1".repeat(32);
    await world.failOver();
    assert.equal(await a.status(), "BADSESSION");
    await a.mount();
    assert.equal(await (await world.mount("b")).statusOn(file.fh, ops.lockt()), "OK");
  });

  it("an unmount ends the session, and the host mounts again under the same id", async () => {
    const { a } = at;
    await a.create("f");
    assert.equal((await a.send([ops.destroyClientid(a.clientId)])).status, "CLIENTID_BUSY");
    await a.alone(ops.destroySession(a.sessionId));
    await a.alone(ops.destroyClientid(a.clientId));
    assert.deepEqual(sessions(), []);
    await (await a.mount()).create("g");
    assert.equal(a.connects, 1);
  });

  for (const nodeDies of [false, true])
    it(`a silent client keeps its lock for 90 s${nodeDies ? ", if its node dies too" : ""}`, async () => {
      const { a, world } = at;
      const file = await a.create("f");
      await a.on(file.fh, ops.lock(file.stateid));
      await a.disconnect();
      if (nodeDies) await world.failOver();
      const b = await world.mount("b");
      await b.close(await b.open("f"));
      world.pass(limits.nfsStateMs - 2_000);
      assert.equal(await b.statusOn(file.fh, ops.lockt()), "DENIED");
      for (let second = 0; second < 3; second++) world.pass(1_000);
      await world.until(Promise.resolve());
      assert.equal(await b.statusOn(file.fh, ops.lockt()), "OK");
      assert.equal(await a.status(), "BADSESSION");
      await a.mount();
      await a.create("g");
      assert.equal(await a.statusOn(file.fh, ops.write(file.stateid, 0, "x")), "BAD_STATEID");
      assert.equal(await a.statusOn(file.fh, ops.open(null, { reclaim: true })), "NO_GRACE");
    });

  it("knows the order of a compound", async () => {
    const { a } = at;
    const sent = async (...operations: ops.Operation[]) => (await a.send(operations)).status;
    assert.equal(await sent(ops.putrootfh), "OP_NOT_IN_SESSION");
    assert.equal(await sent(ops.exchangeId("a", 1), ops.putrootfh), "NOT_ONLY_OP");
    assert.equal(await a.status(ops.sequence(a.sessionId, 1, 1)), "SEQUENCE_POS");
    assert.equal(await a.status(ops.getfh), "NOFILEHANDLE");
    assert.equal(await a.status(ops.op(19)), "NOTSUPP");
    assert.equal(await a.status(ops.op(59)), "OP_ILLEGAL");
    assert.equal((await a.send([a.nextSequence(), ops.op(60)], { minorVersion: 2 })).status, "NOTSUPP");
    assert.equal((await a.send([ops.putrootfh], { minorVersion: 0 })).status, "MINOR_VERS_MISMATCH");
    const many = (count: number) => Array.from({ length: count }, () => ops.putrootfh);
    assert.equal(await a.status(...many(limits.nfsOperationsMax - 1)), "OK");
    assert.equal(await a.status(...many(limits.nfsOperationsMax)), "TOO_MANY_OPS");
  });
});

describe("the revision of an accepted connection", () => {
  it("rises only after a turn of the event loop without an accept", () => {
    const soon: (() => void)[] = [];
    const turn = () => soon.splice(0).forEach((run) => run());
    let revision = 5;
    const floor = new AcceptFloor({ soon: (run) => void soon.push(run) }, () => revision);
    floor.raise();
    turn();
    assert.equal(floor.accept(), 0);
    turn();
    assert.equal(floor.accept(), 0);
    floor.raise();
    revision = 9;
    turn();
    turn();
    assert.equal(floor.accept(), 5);
  });
});
