import assert from "node:assert/strict";
import { limits } from "../../../src/wire/limits.js";
import type { NfsTalker } from "./client.js";
import * as ops from "./operations.js";
import { HOST, useNfs } from "./world.js";

const UPD_CONFIRMED_REC_A = 0x40000000;

describe("NFS client ids and their sessions, by RFC 8881", () => {
  const at = useNfs();
  const sent = async (...operations: ops.Operation[]) => (await at.a.send(operations)).status;

  /** The same client in a further session, on a connection of its own. */
  async function further(number: number, channel?: ops.Channel): Promise<NfsTalker> {
    const talker = Object.assign(at.world.talker("a"), { clientId: at.a.clientId, root: at.a.root });
    await talker.newSession(number, channel);
    return talker;
  }

  it("each of several sessions changes exactly once, also through a failover", async () => {
    const { a, world } = at;
    const second = await further(2);
    const requests = [second, a].map((each, i) => [
      each.nextSequence(),
      ops.putfh(a.root),
      ops.mkdir(`${i}`),
    ]);
    for (const request of requests) assert.equal(await sent(...request), "OK");
    await world.failOver();
    for (const request of requests) assert.equal(await sent(...request), "OK");
    await a.alone(ops.destroySession(a.sessionId));
    await world.failOver();
    assert.deepEqual([await a.status(), await second.list()], ["BADSESSION", ["0", "1"]]);
  });

  it("a session beyond the limit ends the oldest, and a destroyed one makes room", async () => {
    const all = [at.a];
    while (all.length < limits.nfsSessionsPerClientMax) all.push(await further(all.length + 1));
    await at.a.alone(ops.destroySession((all[1] as NfsTalker).sessionId));
    all.push(await further(all.length + 1));
    await at.a.mkdir("by the oldest");
    all.push(await further(all.length + 1));
    const statuses = [];
    for (const [i, each] of all.entries()) statuses.push(await each.statusOn(each.root, ops.mkdir(`${i}`)));
    assert.deepEqual(statuses, ["BADSESSION", "BADSESSION", "OK", "OK", "OK", "OK"]);
  });

  for (const where of ["the same node", "another node"])
    it(`a second EXCHANGE_ID at ${where} leads to a new session, with the client's locks`, async () => {
      const { a, world } = at;
      const file = await a.create("f");
      const locked = await a.on(file.fh, ops.lock(file.stateid));
      if (where === "another node") await world.failOver();
      const before = a.sessionId;
      await a.mount();
      assert.notDeepEqual(a.sessionId, before);
      await a.mkdir("later");
      await a.on(file.fh, ops.unlock(locked));
    });

  it("a client from before cluster version 11 has no record, and gets one after the upgrade", async () => {
    const { world } = at;
    const { coordinator } = world;
    const apply = coordinator.apply.bind(coordinator);
    coordinator.apply = (command, take) =>
      apply(command.setClientRecord ? { advanceTime: {} } : command, take);
    const old = await world.mount("old");
    await old.newSession(2);
    await world.failOver();
    await old.mkdir("before");
    coordinator.apply = apply;
    await old.mkdir("after");
    await world.failOver();
    assert.equal((await old.alone(ops.exchangeId("old", 1)))[0].sequenceId, 3);
  });

  it("a new verifier on the same connection ends the former client, and not the connection", async () => {
    const { a } = at;
    const [{ clientId }] = await a.alone(ops.exchangeId("a", 2));
    await a.alone(ops.createSession(clientId, 1));
    assert.deepEqual([await a.status(), a.connects], ["BADSESSION", 1]);
  });

  it("keeps the limits that a session has agreed, at every node", async () => {
    const { a, world } = at;
    const file = await a.create("f");
    await a.write(file, 0, Buffer.alloc(100_000));
    const small = await further(2, {
      requestBytes: 512,
      responseBytes: 1024,
      cachedBytes: 128,
      operations: 15,
    });
    for (let node = 0; node < 2; node++, await world.failOver()) {
      const { data, isEnd } = await small.on(file.fh, ops.read(file.stateid, 0, 100_000));
      // The RPC header and the results of SEQUENCE, PUTFH and READ have 104 bytes.
      assert.deepEqual([data.length, isEnd], [1024 - 104, false]);
      const attributes = Array.from({ length: 13 }, () => ops.getattr);
      assert.equal(await small.status(ops.putfh(file.fh), ...attributes), "REP_TOO_BIG");
      // These leave the slot as it was.
      const first = (cachesThis = false) => ops.sequence(small.sessionId, 1 + node, 1, cachesThis);
      assert.equal(await sent(first(), ops.putrootfh, ops.lookup("x".repeat(500))), "REQ_TOO_BIG");
      assert.equal(await sent(first(), ...Array.from({ length: 15 }, () => ops.putrootfh)), "TOO_MANY_OPS");
      assert.equal(await sent(first(true), ops.putfh(file.fh), ops.getattr), "REP_TOO_BIG_TO_CACHE");
    }
  });

  it("rejects limits within which nothing can be sent", async () => {
    for (const channel of [{ requestBytes: 20 }, { responseBytes: 0 }, { slots: 0 }, { operations: 0 }])
      assert.equal(await sent(ops.createSession(at.a.clientId, 2, channel)), "TOOSMALL");
  });

  it("grants only flags that were asked for, and rejects unknown ones", async () => {
    const { a } = at;
    assert.equal((await a.alone(ops.createSession(a.clientId, 2, { flags: 6 })))[0].flags, 2);
    assert.equal(await sent(ops.createSession(a.clientId, 3, { flags: 8 })), "INVAL");
    for (const flags of [4, 0x80000000]) assert.equal(await sent(ops.exchangeId("x", 1, flags)), "INVAL");
    assert.equal(await sent(ops.exchangeId("x", 1, 0x00070103)), "OK");
  });

  it("binds a connection only where the fore channel will do", async () => {
    const statuses = [];
    for (const direction of [1, 2, 3, 7])
      statuses.push(await sent(ops.bindConnToSession(at.a.sessionId, direction)));
    assert.deepEqual(statuses, ["OK", "INVAL", "OK", "INVAL"]);
  });

  it("updates only a confirmed client id with the same verifier", async () => {
    const update = (host: string, boot: number) => sent(ops.exchangeId(host, boot, UPD_CONFIRMED_REC_A));
    assert.deepEqual(
      [await update("a", 1), await update("a", 2), await update("x", 1)],
      ["OK", "NOT_SAME", "NOENT"],
    );
  });

  it("an unconfirmed client id ends when it is destroyed, replaced, or a lease old", async () => {
    const propose = async (boot: number) => (await at.a.alone(ops.exchangeId("x", boot)))[0].clientId;
    const destroyed = await propose(1);
    assert.equal(await sent(ops.destroyClientid(destroyed)), "OK");
    assert.equal(await sent(ops.destroyClientid(destroyed)), "STALE_CLIENTID");
    const [replaced, expired] = [await propose(2), await propose(3)];
    assert.equal(await sent(ops.createSession(replaced, 1)), "STALE_CLIENTID");
    at.world.pass(limits.nfsLeaseMs + 1);
    assert.equal(await sent(ops.createSession(expired, 1)), "STALE_CLIENTID");
  });

  it("an address that proposes too many client ids displaces only its own", async () => {
    const other = at.world.talker("other", "192.0.2.2");
    const [{ clientId }] = await other.alone(ops.exchangeId("other", 1));
    const [first, second] = await Promise.all(
      Array.from({ length: limits.nfsClientsPerAddressMax + 1 }, (_, i) =>
        at.a.alone(ops.exchangeId(`${i}`, 1)),
      ),
    );
    assert.equal(await sent(ops.createSession(first?.[0].clientId ?? 0n, 1)), "STALE_CLIENTID");
    assert.equal(await sent(ops.createSession(second?.[0].clientId ?? 0n, 1)), "OK");
    await other.alone(ops.createSession(clientId, 1));
  });

  for (const [where, address] of [
    ["at the next node", HOST],
    ["from another address of its export", "192.0.2.2"],
  ])
    it(`a client id with a session cannot be destroyed ${where}`, async () => {
      const { a, world } = at;
      const file = await a.create("f");
      await a.on(file.fh, ops.lock(file.stateid));
      if (address === HOST) await world.failOver();
      const { status } = await world.talker("a", address).send([ops.destroyClientid(a.clientId)]);
      assert.equal(status, "CLIENTID_BUSY");
      assert.equal(await (await world.mount("b")).statusOn(file.fh, ops.lockt()), "DENIED");
    });

  it("takes RECLAIM_COMPLETE once", async () => {
    assert.deepEqual(
      [await at.a.status(ops.reclaimComplete), await at.a.status(ops.reclaimComplete)],
      ["OK", "COMPLETE_ALREADY"],
    );
  });
});
