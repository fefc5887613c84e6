import assert from "node:assert/strict";
import fc from "fast-check";
import { access } from "../../../src/wire/access.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";
import { quiet, TestClient } from "../../filenode/world.js";
import { repeats, seedOr } from "../../soak.js";
import {
  BACKCHANNEL_FAULT,
  Callbacks,
  FORE_OR_BOTH,
  PATH_DOWN,
  STATE_REVOKED,
  WITH_BACK_CHANNEL,
} from "./callbacks.js";
import { NfsTalker } from "./client.js";
import * as ops from "./operations.js";
import { HOST, NfsWorld, useNfs } from "./world.js";

describe("NFS delegations and the back channel", () => {
  const at = useNfs();
  let holder: NfsTalker;
  let callbacks: Callbacks;
  let other: TestClient;
  let directory: Buffer;
  let fh: Buffer;

  const mount = (name: string, called = new Callbacks()) =>
    new NfsTalker(async () => at.world.connect(HOST, undefined, undefined, called), name).mount(
      "demo",
      WITH_BACK_CHANNEL,
    );

  beforeEach(async () => {
    callbacks = new Callbacks();
    holder = await mount("holder", callbacks);
    other = await TestClient.make(1).open(at.world.nodeOf("n3"));
    directory = await at.a.mkdir("d");
    fh = await at.a.put("f", "text", directory);
  });

  /** Opens and closes a file. */
  async function offered(mode: number, client = holder, file = fh) {
    const { stateid, delegation } = await client.on(file, ops.open(null, { access: mode }));
    await client.on(file, ops.close(stateid));
    return delegation;
  }
  const asked = (mode = ops.READ, client = holder, file = fh) =>
    offered(mode | ops.WANT_DELEGATION, client, file);
  const delegated = async (mode = ops.READ, file = fh) =>
    (await asked(mode, holder, file))?.stateid ?? assert.fail("the file is not delegated");
  const flags = async () =>
    ((await holder.send([holder.nextSequence()])).results[0] as { flags: number }).flags;
  const bind = () => holder.alone(ops.bindConnToSession(holder.sessionId, FORE_OR_BOTH));
  const leases = () => [...at.world.coordinator.state.leases()];
  const byOther = (request: v1.IFileRequest) => other.must(request, { request: other.requestId() });
  const reading = { desiredAccess: access.readData, disposition: v1.Disposition.OPEN };

  async function pass(ms: number, ...alive: NfsTalker[]): Promise<void> {
    for (let step = Math.min(ms / 4, 1_000), passed = 0; passed < ms; passed += step) {
      await quiet();
      at.world.pass(step);
      if (passed % 10_000 === 0) for (const client of alive) await client.status();
    }
    await quiet();
  }

  it("a file is delegated at its second open, and can be read and written under the delegation alone", async () => {
    assert.equal(await offered(ops.BOTH), null);
    const { stateid, spaceLimit } = (await offered(ops.BOTH)) ?? assert.fail();
    assert.equal(spaceLimit, 0);
    await holder.on(fh, ops.write(stateid, 0, "longer"));
    await holder.on(fh, ops.setattr({ size: 5, modified: "now" }, stateid));
    assert.equal((await holder.on(fh, ops.read(stateid))).data.toString(), "longe");
    assert.equal((await at.a.on(fh, ops.getattr)).size, 5);
    for (const operation of [ops.close(stateid), ops.lock(stateid), ops.unlock(stateid)])
      assert.equal(await holder.statusOn(fh, operation), "BAD_STATEID");
    assert.equal(await holder.status(ops.freeStateid(stateid)), "LOCKS_HELD");
    await holder.on(fh, ops.delegreturn(stateid));
    assert.equal(await holder.statusOn(fh, ops.open(null, { under: stateid })), "BAD_STATEID");
    assert.deepEqual([callbacks.recalled, leases()], [[], []]);
  });

  it("a client that opens by name gets one too, but not right after a recall", async () => {
    const byName = async () => (await holder.on(directory, ops.open("f", { access: ops.READ }))).delegation;
    assert.equal(await byName(), null);
    const { stateid } = (await byName()) ?? assert.fail("the file is not delegated");
    const changed = at.a.on(fh, ops.setattr({ mode: 0o644 }));
    await pass(20);
    await holder.on(fh, ops.delegreturn(stateid));
    await at.world.until(changed);
    assert.equal(await byName(), null);
  });

  it("readers share a file, and none of them can write under its delegation", async () => {
    const stateid = await delegated();
    assert.ok(await asked(ops.READ, await mount("second")));
    await other.openFile("d/f", reading);
    assert.equal(await holder.statusOn(fh, ops.write(stateid, 0, "x")), "OPENMODE");
    assert.deepEqual(
      leases().map(({ breaking }) => breaking),
      [false, false],
    );
  });

  async function restartWith(delegations: NfsWorld["delegations"]): Promise<void> {
    at.world.delegations = delegations;
    await at.world.failOver();
    at.world.serving = "n1";
    await bind();
  }

  const REFUSALS: Record<string, [mode: number, prepare: () => unknown]> = {
    "beside a writer": [ops.READ, () => other.openFile("d/f")],
    "for writing, beside a reader": [ops.BOTH, () => other.openFile("d/f", reading)],
    "for an open that cannot read": [ops.WRITE, () => {}],
    "a second time": [ops.READ, delegated],
    "while the back channel is down": [ops.READ, () => holder.disconnect()],
    "without a back channel": [ops.READ, () => (holder = at.a)],
    "for writing, on a share that has only read leases": [
      ops.BOTH,
      () => at.world.coordinator.apply({ defineShare: { share: { name: "demo", scaleOut: true } } }),
    ],
    "at a node that has them turned off": [ops.READ, () => restartWith("none")],
    "for writing, at a node that grants only read delegations": [ops.BOTH, () => restartWith("read")],
    "for reading, to an owner that writes too": [ops.READ, () => holder.on(fh, ops.open(null))],
    "in a cluster of version 11": [
      ops.READ,
      async () => {
        at.world = await NfsWorld.start(11);
        holder = await mount("holder");
        fh = await holder.put("f", "text");
      },
    ],
  };
  for (const [name, [mode, prepare]] of Object.entries(REFUSALS))
    it(`none is granted ${name}`, async () => {
      await prepare();
      assert.equal(await asked(mode), null);
    });

  for (const limit of ["nfsDelegationsPerClientMax", "nfsDelegationsMax"] as const)
    it(`none is granted beyond ${limit}`, async () => {
      const [usual, second] = [limits[limit], await at.a.put("g", "text")];
      Object.assign(limits, { [limit]: 1 });
      try {
        const stateid = await delegated();
        assert.equal(await asked(ops.READ, holder, second), null);
        await holder.on(fh, ops.delegreturn(stateid));
        await delegated(ops.READ, second);
      } finally {
        Object.assign(limits, { [limit]: usual });
      }
    });

  const rename = (path: string, targetPath: string) =>
    byOther({ rename: { share: "demo", path, targetPath, replace: true } });
  const CONFLICTS: Record<string, [mode: number, conflict: () => Promise<unknown>]> = {
    "an open for writing": [ops.READ, () => at.a.on(fh, ops.open(null))],
    "an open that denies reading": [
      ops.READ,
      () => at.a.on(fh, ops.open(null, { access: ops.READ, deny: ops.READ })),
    ],
    "an open for reading": [ops.BOTH, () => at.a.on(fh, ops.open(null, { access: ops.READ }))],
    "a read without an open": [ops.BOTH, () => at.a.on(fh, ops.read(ops.ANONYMOUS))],
    "a write without an open": [ops.READ, () => at.a.on(fh, ops.write(ops.ANONYMOUS, 0, "x"))],
    "a truncation": [ops.BOTH, () => at.a.on(fh, ops.setattr({ size: 0 }))],
    "a chmod": [ops.READ, () => at.a.on(fh, ops.setattr({ mode: 0o600 }))],
    "a link": [ops.READ, () => at.a.must(...at.a.linking(fh, "new"))],
    "a removal": [ops.READ, () => at.a.on(directory, ops.remove("f"))],
    "a rename over it": [ops.READ, () => at.a.must(...at.a.renaming(at.a.root, "g", directory, "f"))],
    "the holder's own chmod": [ops.BOTH, () => holder.on(fh, ops.setattr({ mode: 0 }))],
    "the holder's own open for writing beside another reader": [
      ops.READ,
      () => other.openFile("d/f", reading).then(() => holder.on(fh, ops.open(null))),
    ],
    "an open for reading beside the holder's own open for writing": [
      ops.READ,
      async () => {
        await holder.on(fh, ops.open(null));
        assert.deepEqual(callbacks.recalled, []);
        await other.openFile("d/f", reading);
      },
    ],
    "another protocol's open": [ops.READ, () => other.openFile("d/f")],
    "another protocol's open by another link": [ops.READ, () => other.openFile("link")],
    "another protocol's open for deletion": [
      ops.READ,
      () => other.openFile("d/f", { desiredAccess: access.delete }),
    ],
    "another protocol's rename": [ops.READ, () => rename("d/f", "new")],
    "another protocol's rename over another link": [ops.READ, () => rename("g", "link")],
    "another protocol's rename of its directory": [ops.READ, () => rename("d", "e")],
    "another protocol's removal": [ops.READ, () => byOther({ remove: { share: "demo", path: "d/f" } })],
    "another protocol's removal of its tree": [
      ops.READ,
      () => byOther({ remove: { share: "demo", path: "d", directory: true, tree: true } }),
    ],
    "a put": [
      ops.READ,
      () => byOther({ put: { share: "demo", path: "d/f", size: 3, content: Buffer.from("new") } }),
    ],
    "a change of attributes through a handle without access to the data": [
      ops.READ,
      async () => {
        const { handle = null } = await other.openFile("d/f", { desiredAccess: access.writeAttributes });
        await byOther({ setInfo: { handle, basic: { attributes: 1 } } });
      },
    ],
  };
  for (const [name, [mode, conflict]] of Object.entries(CONFLICTS))
    it(`${name} waits for the return`, async () => {
      await at.a.put("g", "other");
      await at.a.must(...at.a.linking(fh, "link"));
      // The node opens a file by the name that it has seen last.
      await holder.lookUp("d/f");
      const stateid = await delegated(mode);
      const recalled = new Promise((resolve) => (callbacks.onRecall = (id) => (resolve(id), true)));
      let isDone = false;
      const done = conflict().then(() => (isDone = true));
      assert.deepEqual(await at.world.until(recalled), stateid);
      await pass(20);
      assert.ok(!isDone);
      await holder.on(fh, ops.delegreturn(stateid));
      await at.world.until(done);
    });

  it("a lock that the holder has taken locally wins against the lock that recalls", async () => {
    const under = await delegated();
    const { handle = null } = await other.openFile("d/f", reading);
    const lock = { handle, elements: [{ length: 4, exclusive: true, failImmediately: true }] };
    const refused = other.refused(ErrorCode.LOCK_NOT_GRANTED, { lock }, { request: other.requestId() });
    await pass(100);
    assert.deepEqual(callbacks.recalled, [under]);
    const { stateid } = await holder.on(fh, ops.open(null, { access: ops.READ, under }));
    await holder.on(fh, ops.lock(stateid, { shared: true }));
    await holder.on(fh, ops.delegreturn(under));
    await at.world.until(refused);
  });

  it("a recall is repeated until the client knows the delegation, and the file is then not delegated for a while", async () => {
    const stateid = await delegated();
    callbacks.onRecall = () => callbacks.sequenceId > 2;
    assert.equal(await at.a.statusOn(fh, ops.open(null)), "DELAY");
    assert.deepEqual(callbacks.recalled, [stateid]);
    await holder.on(fh, ops.delegreturn(stateid));
    assert.equal(await asked(), null);
    await pass(limits.nfsContendedMs);
    await delegated();
  });

  it("a grant whose response is lost with its node is repeated", async () => {
    holder.loseNextResponse(() => at.world.failOver());
    await holder.on(fh, ops.delegreturn(await delegated()));
    assert.deepEqual(leases(), []);
  });

  for (const fault of ["failOver", "moveAddress"] as const)
    it(`after ${fault} the next node finds the sequence id, and sends the recall again`, async () => {
      const stateid = await delegated(ops.BOTH);
      callbacks.onRecall = () => false;
      const opened = other.openFile("d/f");
      await pass(75_000);
      assert.ok(callbacks.sequenceId > 66, "the first checkpoint is not passed");
      await at.world[fault]();
      callbacks.onRecall = () => true;
      assert.equal(await flags(), PATH_DOWN);
      await bind();
      await pass(100);
      assert.deepEqual([callbacks.recalled, await flags()], [[stateid], 0]);
      await holder.on(fh, ops.write(stateid, 0, "x"));
      await holder.on(fh, ops.delegreturn(stateid));
      await at.world.until(opened);
    });

  it("a client whose sequence id is not found is told to make a new session", async () => {
    const stateid = await delegated();
    callbacks.sequenceId = 1_000;
    assert.equal(await at.a.statusOn(fh, ops.open(null)), "DELAY");
    assert.equal(await flags(), BACKCHANNEL_FAULT);
    callbacks.sequenceId = 0;
    await holder.newSession(2, WITH_BACK_CHANNEL);
    await pass(1_000);
    assert.deepEqual(callbacks.recalled, [stateid]);
  });

  it("a back channel works again after replies that are lost, cut short or damaged", async () => {
    const damages = fc.array(fc.tuple(fc.nat(90), fc.nat(255), fc.boolean()), { minLength: 8, maxLength: 8 });
    for (const [i, damage] of fc.sample(damages, { seed: seedOr(1), numRuns: repeats(2, 100) }).entries()) {
      const file = await at.a.put(`${i}`, "text");
      const stateid = await delegated(ops.READ, file);
      callbacks.onRecall = () => false;
      assert.equal(await at.a.statusOn(file, ops.open(null)), "DELAY");
      for (const [offset, byte, cuts] of damage) {
        callbacks.alter = (reply) => {
          callbacks.alter = (next) => next;
          reply[offset] = byte;
          return cuts ? reply.subarray(0, offset) : reply;
        };
        await pass(1_000);
        await bind();
      }
      callbacks.alter = () => null;
      await pass(3 * limits.nfsCallbackMs);
      assert.equal(await flags(), PATH_DOWN);
      [callbacks.alter, callbacks.onRecall] = [(reply) => reply, () => true];
      await bind();
      await pass(2_000);
      assert.deepEqual(callbacks.recalled.at(-1), stateid);
      await holder.on(file, ops.delegreturn(stateid));
    }
  });

  it("a delegation is recalled for its age, which a failover does not reset", async () => {
    const stateid = await delegated();
    await pass(limits.nfsDelegationMs - 5_000);
    await at.world.failOver();
    await bind();
    await pass(2_000);
    assert.deepEqual(callbacks.recalled, []);
    await pass(5_000);
    assert.deepEqual(callbacks.recalled, [stateid]);
  });

  for (const isSilent of [true, false])
    it(`the delegation of a ${isSilent ? "silent client" : "client that does not return it"} stands as long as a lock`, async () => {
      await delegated(ops.BOTH);
      const alive = isSilent ? [at.a] : [at.a, holder];
      for (const ms of [limits.nfsStateMs - 3_000, 8_000]) {
        assert.equal(await at.a.statusOn(fh, ops.open(null)), "DELAY");
        await pass(ms, ...alive);
      }
      await at.a.on(fh, ops.open(null));
      if (isSilent) assert.equal(await holder.status(), "BADSESSION");
      else assert.equal(await flags(), STATE_REVOKED);
    });

  it("a client learns at any node that an operator has ended its delegation", async () => {
    const stateid = await delegated(ops.BOTH);
    at.world.coordinator.apply({ forceClose: { handleId: leases()[0]?.key ?? null, whenIdle: true } });
    await pass(100);
    await at.world.failOver();
    await bind();
    assert.equal(await flags(), STATE_REVOKED);
    for (const operation of [
      ops.write(stateid, 0, "x"),
      ops.open(null, { under: stateid }),
      ops.delegreturn(stateid),
    ])
      assert.equal(await holder.statusOn(fh, operation), "DELEG_REVOKED");
    assert.deepEqual(await holder.must(ops.testStateid(stateid)), [false]);
    await holder.must(ops.freeStateid(stateid));
    assert.equal(await flags(), 0);
  });

  for (const failsOver of [false, true])
    it(`a client that waits for a lock is called back${failsOver ? " by the next node" : ""}`, async () => {
      const [theirs, mine] = [await at.a.on(fh, ops.open(null)), await holder.on(fh, ops.open(null))];
      const held = await at.a.on(fh, ops.lock(theirs.stateid));
      assert.equal(
        await holder.statusOn(fh, ops.lock(mine.stateid, { blocks: true, lockOwner: "waiter" })),
        "DENIED",
      );
      await pass(1_000);
      assert.deepEqual(callbacks.notified, []);
      if (failsOver) await at.world.failOver();
      await at.a.on(fh, ops.unlock(held));
      await bind();
      await pass(100);
      assert.deepEqual(callbacks.notified, ["waiter"]);
    });
});
