import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import type { Protocol } from "../../../src/protocols/api.js";
import { ServerConnection } from "../../../src/protocols/nfs/connection.js";
import { nfsProtocol, nfsServer } from "../../../src/protocols/nfs/server.js";
import { recordFramer } from "../../../src/protocols/nfs/wire/rpc.js";
import { BadXdr } from "../../../src/protocols/nfs/wire/xdr.js";
import { Prng } from "../../../src/testing/sim/prng.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { limits } from "../../../src/wire/limits.js";
import { quiet } from "../../filenode/world.js";
import { repeats, seedOr } from "../../soak.js";
import { type Head, NfsTalker, overTcp, recordOf } from "./client.js";
import * as ops from "./operations.js";
import { HOST, useNfs } from "./world.js";

const LAST = 2 ** 31;
const fragment = (data: Buffer, flag = 0) => ops.bytesOf((to) => to.u32(flag + data.length));

describe("RPC records", () => {
  const framed = (chunks: readonly Buffer[]) => {
    const records: string[] = [];
    const framer = recordFramer((record) => records.push(record.toString()));
    for (const chunk of chunks) framer.take(chunk);
    return records;
  };
  const part = (text: string, flag = 0) =>
    Buffer.concat([fragment(Buffer.from(text), flag), Buffer.from(text)]);

  it("are joined from fragments, wherever the bytes are split", () => {
    const bytes = Buffer.concat([
      part("a"),
      part(""),
      part("bc", LAST),
      part("d"),
      part("", LAST),
      part("e", LAST),
    ]);
    for (let cut = 0; cut <= bytes.length; cut++)
      assert.deepEqual(framed([bytes.subarray(0, cut), bytes.subarray(cut)]), ["abc", "d", "e"]);
  });

  it("have limits of size and fragments", () => {
    const half = "x".repeat(limits.nfsRecordBytesMax / 2);
    assert.equal(framed([part(half), part(half, LAST)]).length, 1);
    assert.throws(() => framed([part(half), part(`${half}x`, LAST).subarray(0, 4)]), BadXdr);
    const parts = (count: number) => [...Array.from({ length: count - 1 }, () => part("x")), part("x", LAST)];
    assert.equal(framed(parts(limits.nfsFragmentsMax)).length, 1);
    assert.throws(() => framed(parts(limits.nfsFragmentsMax + 1)), BadXdr);
  });
});

describe("bad input over NFS", function () {
  this.timeout(120_000);
  const at = useNfs();

  it("other programs, versions and flavors get RPC's own errors", async () => {
    const wire = at.world.connect();
    const words = async (head: Head) => {
      const reply = (await wire.call(recordOf([], head))) ?? Buffer.alloc(0);
      return Array.from({ length: reply.length / 4 - 2 }, (_, i) => reply.readUInt32BE(8 + 4 * i));
    };
    assert.deepEqual(await words({ procedure: 0 }), [0, 0, 0, 0]);
    assert.deepEqual(await words({ program: 100005 }), [0, 0, 0, 1]);
    assert.deepEqual(await words({ version: 3 }), [0, 0, 0, 2, 4, 4]);
    assert.deepEqual(await words({ procedure: 2 }), [0, 0, 0, 3]);
    assert.deepEqual(await words({ rpcVersion: 3 }), [1, 0, 2, 2]);
    assert.deepEqual(await words({ flavor: 6 }), [1, 1, 1]);
  });

  it("damaged compounds get a status or end their connection, and harm no other client", async function () {
    this.timeout(repeats(120_000, 900_000));
    const { a, world } = at;
    // A share in memory has no holes. After one damaged offset, each write would copy gigabytes.
    const write = world.share.write.bind(world.share);
    world.share.write = (inode, change) => {
      if (change.offset > 2 ** 16)
        throw new HoldfastError(ErrorCode.LIMIT_EXCEEDED, "the file is too large", { errno: "EFBIG" });
      write(inode, change);
    };
    const random = new Prng([seedOr(1), 2, 3, 4]);
    const kept = await a.create("kept");
    await a.write(kept, 0, "text");
    await a.on(kept.fh, ops.lock(kept.stateid));
    const wild = await world.mount("wild");
    const directory = await wild.mkdir("d");
    const { fh, stateid } = await wild.create("f", directory);
    const locked = await wild.on(fh, ops.lock(stateid));
    const inDirectory = [
      ops.open("g", { create: "unchecked", size: 0, mode: 0o600 }),
      ops.mkdir("e"),
      ops.symlink("l", "f"),
      ops.remove("e"),
      ops.readdir(0n),
      ops.lookup("f"),
      ops.lookupp,
    ];
    const onFile = [
      ops.read(stateid),
      ops.write(stateid, 0, "x"),
      ops.setattr({ mode: 0o644, owner: "1", modified: [1n, 1] }),
      ops.lock(stateid),
      ops.lockAgain(locked, {}),
      ops.unlock(locked),
      ops.lockt(),
      ops.downgrade(stateid, ops.BOTH),
      ops.testStateid(stateid),
      ops.accessOf,
      ops.open(null),
    ];
    const requests = [
      ...inDirectory.map((each) => [ops.putfh(directory), each, ops.getattr]),
      ...onFile.map((each) => [ops.putfh(fh), each, ops.getattr]),
      wild.renaming(directory, "g", directory, "h"),
      [ops.exchangeId("x", 1)],
      [ops.createSession(1n, 1)],
    ];
    const WORDS = [0, 1, 2, 4, 255, 256, 2 ** 16, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1];
    let wire = world.connect();
    let [ended, answered] = [0, 0];
    for (let i = 0; i < repeats(1500, 50_000); i++) {
      await wild.newSession(i + 2);
      const whole = recordOf([wild.nextSequence(), ...(requests[random.below(requests.length)] ?? [])]);
      const sessionAt = whole.indexOf(wild.sessionId);
      const record = random.below(8) === 0 ? whole.subarray(0, 8 + random.below(whole.length - 8)) : whole;
      // The xid stays, by which the response is found.
      for (let k = random.below(3); k >= 0 && record.length >= 12; k--) {
        const word = 8 + 4 * random.below((record.length - 8) >> 2);
        if (random.below(2)) record.writeUInt32BE(WORDS[random.below(WORDS.length)] ?? 0, word);
        else record.writeUInt8(random.below(256), word + random.below(4));
      }
      // A higher number would end the sessions that follow.
      wild.sessionId.copy(whole, sessionAt + 8, 8, 12);
      if ((await wire.call(record)) !== null) answered += 1;
      else [wire, ended] = [world.connect(), ended + 1];
      if (i % 50 === 0) await a.status();
    }
    assert.ok(ended > 0 && answered > ended);
    assert.equal(await a.read(kept), "text");
    assert.equal(await (await world.mount("b")).statusOn(kept.fh, ops.lockt()), "DENIED");
  });

  it("a client that reads no responses is not served on", async () => {
    let [sent, reads] = [0, true];
    const transport = {
      send: () => void (sent += 1),
      setReading: (to: boolean) => void (reads = to),
      reset() {},
    };
    const connection = new ServerConnection(nfsServer(at.world.partsOf("n1")), transport, HOST, 0, true);
    for (let i = 0; i < 1000; i++) connection.receive(recordOf([], { procedure: 0 }).subarray(4));
    await quiet();
    assert.deepEqual([sent, reads], [limits.slotsPerSession + 8, false]);
  });

  it("a connection without a session ends", async () => {
    const wire = at.world.connect();
    at.world.pass(limits.nfsSessionWithinMs);
    assert.equal(await wire.call(recordOf([], { procedure: 0 })), null);
    assert.deepEqual([await at.a.status(), at.a.connects], ["OK", 1]);
  });

  describe("on a socket", () => {
    let protocol: Protocol;
    let port: number;
    beforeEach(async () => {
      const server = createServer();
      at.world.export("demo", { nfs: [{ from: "127.0.0.1", as: "user:anna" }] });
      protocol = nfsProtocol(at.world.partsOf("n2"), {
        listen: async (onConnection) =>
          void (await once(server.on("connection", onConnection).listen(0, "127.0.0.1"), "listening")),
        close: () => void server.close(),
      });
      await protocol.start();
      ({ port } = server.address() as AddressInfo);
    });
    afterEach(() => protocol.close());

    it("what is no RPC ends its connection alone", async () => {
      const talker = await new NfsTalker(() => overTcp(port)).mount();
      for (const bytes of ["GET / HTTP/1.1\r\n\r\n", "\x80\x00\x00\x01x", "\x80\x00\x00\x00"]) {
        const socket = connect(port, "127.0.0.1").on("error", () => {});
        socket.resume().write(bytes, "latin1");
        await new Promise((resolve) => socket.once("close", resolve));
      }
      assert.deepEqual([await talker.list(), talker.connects], [[], 1]);
    });

    it("connections from addresses without an export are few", async () => {
      at.world.export("demo", {});
      const answers = [];
      for (let i = 0; i <= limits.nfsStrangersMax; i++) {
        // The reset may come before the connect is reported.
        const wire = await overTcp(port).catch(() => null);
        answers.push(((await wire?.call(recordOf([], { procedure: 0 }))) ?? null) !== null);
      }
      assert.equal(answers.indexOf(false), limits.nfsStrangersMax);
    });

    it("far more requests than slots are all answered", async () => {
      const wire = await overTcp(port);
      const replies = await Promise.all(
        Array.from({ length: 3000 }, () => wire.call(recordOf([], { procedure: 0 }))),
      );
      assert.equal(replies.filter((reply) => reply !== null).length, 3000);
    });
  });
});
