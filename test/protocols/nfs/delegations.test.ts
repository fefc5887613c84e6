import assert from "node:assert/strict";
import fc from "fast-check";
import { readBitmap } from "../../../src/protocols/nfs/attributes.js";
import type { XdrReader } from "../../../src/protocols/nfs/wire/xdr.js";
import { access } from "../../../src/wire/access.js";
import { NEWEST_LEVEL } from "../../../src/state/index.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { LeaseBit } from "../../../src/wire/lease-state.js";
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
  const delegated = async (file = fh) =>
    (await asked(ops.READ, holder, file))?.stateid ?? assert.fail("the file is not delegated");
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

  it("a file is delegated at its second open, and can be read under the delegation alone", async () => {
    assert.equal(await offered(ops.READ), null);
    const { stateid } = (await offered(ops.READ)) ?? assert.fail();
    assert.equal((await holder.on(fh, ops.read(stateid))).data.toString(), "text");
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

  async function restartWithout(): Promise<void> {
    at.world.delegates = false;
    await at.world.failOver();
    at.world.serving = "n1";
    await bind();
  }

  const REFUSALS: Record<string, [mode: number, prepare: () => unknown]> = {
    "beside a writer": [ops.READ, () => other.openFile("d/f")],
    "for writing": [ops.BOTH, () => {}],
    "for an open that cannot read": [ops.WRITE, () => {}],
    "a second time": [ops.READ, () => delegated()],
    "while the back channel is down": [ops.READ, () => holder.disconnect()],
    "without a back channel": [ops.READ, () => (holder = at.a)],
    "at a node that has them turned off": [ops.READ, () => restartWithout()],
    "for reading, to an owner that writes too": [ops.READ, () => holder.on(fh, ops.open(null))],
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
        await delegated(second);
      } finally {
        Object.assign(limits, { [limit]: usual });
      }
    });

  const rename = (path: string, targetPath: string) =>
    byOther({ rename: { share: "demo", path, targetPath, replace: true } });
  const forName = { desiredAccess: access.delete | access.readAttributes, disposition: v1.Disposition.OPEN };
  async function renameAsSmb(path: string, targetPath: string): Promise<unknown> {
    const { handle = null } = await other.openFile(path, forName);
    return byOther({ rename: { handle, targetPath, replace: true } });
  }
  const openedByHolder = async () => (await holder.on(fh, ops.open(null))).stateid;
  const CONFLICTS: Record<string, () => Promise<unknown>> = {
    "an open for writing": () => at.a.on(fh, ops.open(null)),
    "an open that denies reading": () => at.a.on(fh, ops.open(null, { access: ops.READ, deny: ops.READ })),
    "a write without an open": () => at.a.on(fh, ops.write(ops.ANONYMOUS, 0, "x")),
    "a truncation": () => at.a.on(fh, ops.setattr({ size: 0 })),
    "a chmod": () => at.a.on(fh, ops.setattr({ mode: 0o600 })),
    "a link": () => at.a.must(...at.a.linking(fh, "new")),
    "a removal": () => at.a.on(directory, ops.remove("f")),
    "a rename over it": () => at.a.must(...at.a.renaming(at.a.root, "g", directory, "f")),
    "the holder's own chmod": () => holder.on(fh, ops.setattr({ mode: 0 })),
    "the holder's own write": async () => holder.on(fh, ops.write(await openedByHolder(), 0, "x")),
    "the holder's own exclusive lock": async () => holder.on(fh, ops.lock(await openedByHolder())),
    "another protocol's open": () => other.openFile("d/f"),
    "another protocol's open by another link": () => other.openFile("link"),
    "another protocol's open that deletes on close": () =>
      other.openFile("d/f", { ...forName, deleteOnClose: true }),
    "another protocol's open that supersedes": () =>
      other.openFile("d/f", { ...forName, disposition: v1.Disposition.SUPERSEDE }),
    "another protocol's open for deletion that denies reading": () =>
      other.openFile("d/f", { ...forName, shareMode: { delete: true } }),
    "another protocol's delete through a handle": async () => {
      const { handle = null } = await other.openFile("d/f", forName);
      await byOther({ setInfo: { handle, deleteOnClose: true } });
    },
    "another protocol's rename through a handle": () => renameAsSmb("d/f", "new"),
    "another protocol's rename": () => rename("d/f", "new"),
    "another protocol's rename over another link": () => rename("g", "link"),
    "another protocol's rename of its directory": () => rename("d", "e"),
    "another protocol's removal": () => byOther({ remove: { share: "demo", path: "d/f" } }),
    "another protocol's removal of its tree": () =>
      byOther({ remove: { share: "demo", path: "d", directory: true, tree: true } }),
    "a put": () => byOther({ put: { share: "demo", path: "d/f", size: 3, content: Buffer.from("new") } }),
    "a change of attributes through a handle without access to the data": async () => {
      const { handle = null } = await other.openFile("d/f", { desiredAccess: access.writeAttributes });
      await byOther({ setInfo: { handle, basic: { attributes: 1 } } });
    },
  };
  for (const [name, conflict] of Object.entries(CONFLICTS))
    it(`${name} waits for the return`, async () => {
      await at.a.put("g", "other");
      await at.a.must(...at.a.linking(fh, "link"));
      // The node opens a file by the name that it has seen last.
      await holder.lookUp("d/f");
      const stateid = await delegated();
      const recalled = new Promise((resolve) => (callbacks.onRecall = (id) => (resolve(id), true)));
      let isDone = false;
      const done = conflict().then(() => (isDone = true));
      assert.deepEqual(await at.world.until(recalled), stateid);
      await pass(20);
      assert.ok(!isDone);
      await holder.on(fh, ops.delegreturn(stateid));
      await at.world.until(done);
    });

  it("the holder's own open for writing recalls it, and does not wait", async () => {
    const stateid = await delegated();
    await openedByHolder();
    await pass(20);
    assert.deepEqual(callbacks.recalled, [stateid]);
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
      for (let i = 0; i < 10; i++) await delegated(await at.a.put(`${i}`, "text", directory));
      const stateid = await delegated();
      callbacks.onRecall = () => false;
      const renamed = rename("d", "e");
      await pass(8_000);
      assert.ok(callbacks.sequenceId > 66, "the first checkpoint is not passed");
      await at.world[fault]();
      callbacks.onRecall = () => true;
      assert.equal(await flags(), PATH_DOWN);
      await bind();
      await pass(2_000);
      assert.deepEqual([callbacks.recalled.length, await flags()], [11, 0]);
      await holder.on(fh, ops.delegreturn(stateid));
      await at.world.until(renamed);
    });

  for (const [how, renames] of Object.entries({ "by path": rename, "through a handle": renameAsSmb }))
    it(`a rename ${how} recalls its source and its target at once`, async () => {
      const files = [fh, await at.a.put("g", "text", directory)];
      const stateids = [await delegated(), await delegated(files[1])];
      const renamed = renames("d/g", "d/f");
      await pass(1_000);
      assert.equal(callbacks.recalled.length, 2);
      for (const [i, stateid] of stateids.entries())
        await holder.on(files[i] ?? fh, ops.delegreturn(stateid));
      await at.world.until(renamed);
    });

  it("the holder can send its opens while another protocol has the file open to delete it", async () => {
    const under = await delegated();
    const { handle = null } = await other.openFile("d/f", forName);
    const deleted = byOther({ setInfo: { handle, deleteOnClose: true } });
    await pass(100);
    const { stateid } = await holder.on(fh, ops.open(null, { access: ops.READ, under }));
    await holder.on(fh, ops.delegreturn(under));
    await at.world.until(deleted);
    assert.equal((await holder.on(fh, ops.read(stateid))).data.toString(), "text");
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
      const revoked = await delegated(file);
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
      assert.equal(await flags(), PATH_DOWN | STATE_REVOKED);
      await holder.must(ops.freeStateid(revoked));
      [callbacks.alter, callbacks.onRecall] = [(reply) => reply, () => true];
      await bind();
      const next = await at.a.put(`${i} next`, "text");
      const stateid = await delegated(next);
      assert.equal(await at.a.statusOn(next, ops.open(null)), "DELAY");
      await pass(limits.nfsCallbackMs);
      assert.deepEqual(callbacks.recalled.at(-1), stateid);
      await holder.on(next, ops.delegreturn(stateid));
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
    await pass(limits.nfsRecallMs);
    assert.equal(await flags(), STATE_REVOKED);
  });

  /** The seconds until a call has succeeded. `each` runs at the start of every one. */
  async function secondsUntil(call: Promise<unknown>, each: (second: number) => unknown = () => {}) {
    let isDone = false;
    const done = call.finally(() => (isDone = true));
    const { clock } = at.world.time.runtime(1);
    const beganMs = clock.monotonicMs();
    for (let second = 0; !isDone && second < 100; second++) {
      await each(second);
      await pass(1_000);
    }
    assert.ok(isDone);
    await done;
    return Math.round((clock.monotonicMs() - beganMs) / 1_000);
  }
  const assertWithin = (seconds: number, from: number, to: number) =>
    assert.ok(seconds >= from && seconds <= to, `${seconds} s`);
  const revocations = () => at.world.nodeLog.lines.filter(({ message }) => /which is revoked/.test(message));

  /** Holds the storage's reads until the returned function is called. */
  function stallReads(): () => void {
    let release = () => {};
    const stalled = new Promise<void>((resolve) => (release = resolve));
    at.world.storageFaults = (operation) => (operation === "read" ? stalled : undefined);
    return release;
  }

  /** Sends a READ on a connection and a slot of its own, without waiting. */
  const readAside = (file: Buffer, stateid: Buffer) =>
    void new NfsTalker(async () => {
      const wire = at.world.connect();
      return { ...wire, call: (record) => wire.send(record) };
    }).send([holder.nextSequence(1), ops.putfh(file), ops.read(stateid)]);

  describe("one that is not returned", () => {
    const HOLDERS: Record<string, (stateid: Buffer) => unknown> = {
      "is switched off": () => holder.disconnect(),
      "denies having it": () => (callbacks.onRecall = () => false),
      "goes on reading the file": (stateid) => holder.statusOn(fh, ops.read(stateid)),
    };
    for (const [name, act] of Object.entries(HOLDERS))
      it(`is revoked after 15 s if its holder ${name}, whose locks stay`, async () => {
        const locked = await at.a.put("locked", "text");
        await holder.on(locked, ops.lock((await holder.on(locked, ops.open(null))).stateid));
        const stateid = await delegated();
        await act(stateid);
        assertWithin(await secondsUntil(other.openFile("d/f"), () => act(stateid)), 15, 17);
        assert.ok((await flags()) & STATE_REVOKED);
        assert.deepEqual(
          revocations().map(({ fields }) => fields),
          [{ address: HOST, client: `holder (${HOST})`, share: "demo", path: "d/f" }],
        );
        const { stateid: theirs } = await at.a.on(locked, ops.open(null));
        assert.equal(await at.a.statusOn(locked, ops.lock(theirs)), "DENIED");
      });

    it("holds up an NFS client until the revocation, which would sleep through it after NFS4ERR_DELAY", async () => {
      await delegated();
      assert.equal(await at.a.statusOn(fh, ops.open(null)), "DELAY");
      await pass(6_000);
      await at.a.on(fh, ops.open(null));
    });

    for (const isBack of [false, true])
      it(`keeps its time through a failover${isBack ? "" : " that its holder never follows"}`, async () => {
        await delegated();
        const failOver = async () => {
          await at.world.failOver();
          if (isBack) await bind();
        };
        const opened = other.openFile("d/f");
        assertWithin(await secondsUntil(opened, (second) => second === 10 && failOver()), 15, 19);
      });

    it("gains the time for which its node has no lease", async () => {
      await delegated();
      const { lease } = at.world.nodeOf("n1");
      const lapse = (second: number) => (lease.held = second < 5 || second >= 15);
      assertWithin(await secondsUntil(other.openFile("d/f"), lapse), 25, 27);
    });

    for (const isSameFile of [true, false])
      it(`gains ${isSameFile ? "the time for which a read of it" : "nothing if another file"} waits for the storage`, async () => {
        const file = isSameFile ? fh : await at.a.put("g", "text");
        await delegated();
        const { stateid } = await holder.on(file, ops.open(null, { access: ops.READ }));
        const release = stallReads();
        const stall = (second: number) =>
          second === 5 ? readAside(file, stateid) : second === 25 && release();
        const seconds = await secondsUntil(other.openFile("d/f"), stall);
        release();
        assertWithin(seconds, isSameFile ? 34 : 15, isSameFile ? 37 : 17);
      });
  });

  it("a write delegation of release 0.4.0 is recalled at once, and stands as long as a lock", async () => {
    at.world = await NfsWorld.start(12);
    holder = await mount("holder", callbacks);
    fh = await holder.put("f", "text");
    const { coordinator } = at.world;
    const apply = coordinator.apply.bind(coordinator);
    coordinator.apply = (command, take) => {
      const open = command.openHandle;
      if (open?.handleId) open.nfsDelegationId = open.handleId.map((byte, i) => (i === 0 ? ~byte : byte));
      return apply(command, take);
    };
    await holder.on(fh, ops.close((await holder.on(fh, ops.open(null))).stateid));
    coordinator.apply = apply;
    assert.equal(leases()[0]?.state, LeaseBit.read | LeaseBit.write);
    coordinator.apply({ raiseLevel: { level: NEWEST_LEVEL } });
    await pass(2_000);
    const [under = assert.fail("it is not recalled")] = callbacks.recalled;
    await pass(3 * limits.nfsRecallMs, holder);
    const { stateid } = await holder.on(fh, ops.open(null, { under }));
    await holder.on(fh, ops.lock(stateid));
    await holder.on(fh, ops.delegreturn(under));
    assert.deepEqual(leases(), []);
  });

  describe("after its file was replaced directly on the storage", () => {
    let under: Buffer;
    beforeEach(async () => {
      under = await delegated();
      await at.a.put("d-new", "newer");
      await at.world.nodeOf("n2").node.core.vfs("demo").rename("d-new", "d/f");
    });

    for (const name of [null, "f"])
      it(`a local open that is claimed by ${name ? "name" : "filehandle"} reads the old file`, async () => {
        const { stateid } = await holder.on(
          name ? directory : fh,
          ops.open(name, { access: ops.READ, under }),
        );
        const [, attributes] = await holder.must(ops.putfh(fh), ops.sizeAndTimes, ops.delegreturn(under));
        assert.equal((attributes as { size: number }).size, "text".length);
        assert.deepEqual(leases(), []);
        assert.equal((await holder.on(fh, ops.read(stateid))).data.toString(), "text");
        await holder.on(fh, ops.close(stateid));
      });

    it("it is returned at a node that has never had the file open", async () => {
      await at.world.failOver();
      const getattr = { ...ops.getattr, read: (from: XdrReader) => [readBitmap(from), from.opaque().length] };
      const [, attributes] = await holder.must(ops.putfh(fh), getattr, ops.delegreturn(under));
      assert.deepEqual(attributes, [[], 0]);
      assert.deepEqual(leases(), []);
    });

    const remove = () => at.a.on(directory, ops.remove("f"));
    const CHANGES: Record<string, () => Promise<unknown>> = {
      "a removal of the new file and its directory": () =>
        remove().then(() => at.a.on(at.a.root, ops.remove("d"))),
      "a directory in its place": () => remove().then(() => at.a.mkdir("f", directory)),
      "a rename over the new file": () => at.a.put("g", "text").then(() => rename("g", "d/f")),
      "a put in its place": () =>
        remove().then(() =>
          byOther({ put: { share: "demo", path: "d/f", size: 1, content: Buffer.from("x") } }),
        ),
    };
    for (const [name, change] of Object.entries(CHANGES))
      it(`${name} does not recall it`, async () => {
        await at.world.until(change());
        assert.deepEqual(
          leases().map(({ breaking }) => breaking),
          [false],
        );
      });
  });

  it("a claim needs no permission of the file, but the share, and gets no more than the delegation", async () => {
    const exported = (squash: "none" | "root") =>
      at.world.export("demo", { modes: true, nfs: [{ from: "192.0.2.0/24", squash }] });
    at.world = await NfsWorld.start();
    exported("none");
    holder = (await mount("root")).as(0);
    fh = await holder.put("secret", "text");
    await holder.on(fh, ops.setattr({ mode: 0o600 }));
    const under = await delegated();
    exported("root");
    const claim = (mode: number) => ops.open(null, { access: mode, under });
    assert.equal(await holder.statusOn(fh, ops.open(null, { access: ops.READ })), "ACCESS");
    assert.equal(await holder.statusOn(fh, claim(ops.BOTH)), "ACCESS");
    assert.equal(await holder.statusOn(holder.root, claim(ops.READ)), "BAD_STATEID");
    const { stateid } = await holder.on(fh, claim(ops.READ));
    assert.equal((await holder.on(fh, ops.read(stateid))).data.toString(), "text");
    at.world.rights = () => "none";
    assert.equal(await holder.statusOn(fh, claim(ops.READ)), "ACCESS");
  });

  it("a client learns at any node that an operator has ended its delegation", async () => {
    const stateid = await delegated();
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
