import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { AUDIT_REJECTIONS_PER_ADDRESS } from "../../../src/node/audit-log.js";
import { limits } from "../../../src/wire/limits.js";
import { until } from "../../until.js";
import { NfsTalker, recordOf } from "./client.js";
import * as ops from "./operations.js";
import { RealNode } from "./real-node.js";

const MIB = 2 ** 20;
const WITHIN_MS = 60_000;
/** A quarter of a node's default lease. */
const TURN_MS_MAX = 250;
const times = <T>(length: number, make: (i: number) => T) => Array.from({ length }, (_, i) => make(i));

describe("what one NFS client can cost a real node", function () {
  this.timeout(180_000);
  let node: RealNode;
  let other: NfsTalker;
  before(async () => {
    node = await RealNode.start((share) => writeFileSync(join(share, "large"), Buffer.alloc(MIB)));
    other = await node.mount("other", "127.0.0.2");
  });
  afterEach(async () => assert.ok((await other.list()).includes("large")));
  after(async () => {
    await other?.disconnect();
    await node?.cluster.destroy();
  });

  it("compounds that need no I/O do not hold its event loop", async () => {
    const greedy = await node.mount("greedy");
    const testing = ops.testStateid(...times(256, (i) => Buffer.alloc(16, 1 + (i % 200))));
    const sinceMs = Date.now();
    await Promise.all(times(4, () => greedy.must(...times(limits.nfsOperationsMax - 1, () => testing))));
    // The node notes a long turn a little later.
    await other.mkdir("after the compounds");
    await greedy.disconnect();
    assert.ok(node.longestTurnMs(sinceMs) < TURN_MS_MAX, `${node.longestTurnMs(sinceMs)} ms`);
  });

  it("a connection that reads no responses gets no more than its limit, and all once it reads", async () => {
    const reader = await node.mount("reader");
    const { fh, stateid } = await reader.open("large", { access: ops.READ });
    await reader.disconnect();
    const reads = async () => {
      const metrics = await (await fetch(`http://${node.cluster.node("n1").http}/metrics`)).text();
      return Number(/nfs_operations_total\{[^}]*operation="READ"[^}]*\} (\d+)/.exec(metrics)?.[1] ?? 0);
    };
    const socket = connect(node.port, "127.0.0.1").pause();
    await once(socket, "connect");
    const reading = (slot: number) =>
      recordOf([reader.nextSequence(slot), ops.putfh(fh), ops.read(stateid, 0, MIB)]);
    socket.write(Buffer.concat(times(limits.slotsPerSession, reading)));
    const allowed = limits.nfsResponseBytesMax / MIB;
    await until("the node has read up to the limit", WITHIN_MS, async () => (await reads()) >= allowed);
    for (let i = 0; i < 20; i++) await other.list();
    // The buffers of the two sockets take some more.
    assert.ok((await reads()) <= 2 * allowed, `${await reads()} reads`);
    socket.resume();
    await until("all are answered", WITHIN_MS, () => socket.bytesRead > limits.slotsPerSession * MIB);
    socket.destroy();
  });

  it("an address has a limit of clients", async () => {
    const wire = await node.connect("127.0.0.3");
    const confirm = async (host: string) => {
      const talker = new NfsTalker(async () => wire, host);
      const [{ clientId }] = await talker.alone(ops.exchangeId(host, 1));
      return (await talker.send([ops.createSession(clientId, 1)])).status;
    };
    for (let done = 0; done < limits.nfsClientsPerAddressMax; done += 32)
      assert.deepEqual(
        new Set(await Promise.all(times(32, (i) => confirm(`host-${done + i}`)))),
        new Set(["OK"]),
      );
    assert.equal(await confirm("further"), "NOSPC");
    await (await node.mount("elsewhere", "127.0.0.4")).disconnect();
    wire.close();
  });

  it("an address has a limit of connections", async () => {
    const wires = [];
    const answered = [];
    for (let i = 0; i <= limits.nfsConnectionsPerAddressMax; i++) {
      // The reset may come before the connect is reported.
      const wire = await node.connect("127.0.0.5").catch(() => null);
      wires.push(wire);
      answered.push(((await wire?.call(recordOf([], { procedure: 0 }))) ?? null) !== null);
    }
    for (const wire of wires) wire?.close();
    assert.equal(answered.indexOf(false), limits.nfsConnectionsPerAddressMax);
  });

  it("rejections of an address fill a limited part of the audit log, and what is granted is all there", async () => {
    for (let i = 0; i < AUDIT_REJECTIONS_PER_ADDRESS + 50; i++) {
      const wire = await node.connect("127.0.1.1");
      await wire.call(recordOf([]));
      wire.close();
    }
    await other.mkdir("after the flood");
    const count = (text: string) => node.auditLines().filter((line) => line.includes(text)).length;
    await until("the last line is written", WITHIN_MS, () => count("after the flood") === 1);
    assert.equal(count('"127.0.1.1"'), AUDIT_REJECTIONS_PER_ADDRESS);
  });
});
