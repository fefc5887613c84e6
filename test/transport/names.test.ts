import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Message, MessageKind } from "../../src/raft/index.js";
import { type SnapshotSink, toWire } from "../../src/transport/index.js";
import { TestAuthority } from "../integration/certificates.js";
import { freePort, heartbeat, startNode, until, type Node, type NodeSetup } from "./fixtures.js";

describe("a peer that is known by name", () => {
  const nodes: Node[] = [];
  const start = async (raftId: number, setup?: NodeSetup) => {
    const node = await startNode(raftId, setup);
    nodes.push(node);
    return node;
  };
  afterEach(async () => {
    for (const node of nodes.splice(0)) await node.stop();
  });
  const named = (port: number) => ({ raftId: 2, address: `n2.example:${port}`, name: "n2" });

  it("is reached at whichever of its addresses answers", async () => {
    const port = await freePort();
    await start(2, { port });
    const resolve = async () => ["127.0.0.3", "::1", "127.0.0.1", "127.0.0.2"];
    const a = await start(1, { resolve });
    a.transport.setPeers([named(port)]);
    await until("the link", () => a.connected.includes(2));
  });

  it("is followed to another address", async () => {
    const port = await freePort();
    let ip = "127.0.0.1";
    const first = await start(2, { port });
    const a = await start(1, { resolve: async () => [ip] });
    a.transport.setPeers([named(port)]);
    await until("the link", () => a.connected.length === 1);
    await first.stop();
    ip = "127.0.0.2";
    await start(2, { port, host: ip });
    await until("the link to its new address", () => a.connected.length === 2);
  });

  it("is looked for at both of the places that are named for it", async () => {
    const b = await start(2);
    const a = await start(1);
    a.transport.setPeers([
      { ...b.target, address: `127.0.0.1:${await freePort()}`, otherAddress: b.target.address },
    ]);
    await until("the link", () => a.connected.includes(2));
  });

  it("is dialled where it was while name service does not answer, and asked for once at a time", async () => {
    const port = await freePort();
    let asked = 0;
    const resolve = () => (asked++ === 0 ? Promise.resolve(["127.0.0.1"]) : new Promise<never>(() => {}));
    const first = await start(2, { port });
    const a = await start(1, { resolve });
    a.transport.setPeers([named(port)]);
    await until("the link", () => a.connected.length === 1);
    await first.stop();
    const failed = () => a.log.lines.filter(({ message }) => message === "peer link is down").length;
    await until("the break", () => failed() > 0);
    await until("the name is looked up again", () => asked === 2);
    await start(2, { port });
    await until("the link", () => a.connected.length === 2);
    assert.equal(asked, 2);
  });

  it("is looked for until there is such a name, and said to be missing", async () => {
    let asked = 0;
    const a = await start(1, {
      resolve: async () => {
        asked++;
        throw new Error("ENOTFOUND");
      },
    });
    a.transport.setPeers([named(1)]);
    await until("another look", () => asked === 2);
    assert.match(JSON.stringify(a.log.lines), /cannot be resolved: ENOTFOUND/);
  });

  describe("with TLS", () => {
    let directory: string;
    let authority: TestAuthority;
    before(() => {
      directory = mkdtempSync(join(tmpdir(), "holdfast-names-"));
      authority = new TestAuthority(directory);
    });
    after(() => rmSync(directory, { recursive: true, force: true }));

    it("has to show that name, and needs no IP address in its certificate, for links and for snapshots", async () => {
      const stored: number[] = [];
      const sink: SnapshotSink = {
        get nextSequence() {
          return stored.length;
        },
        chunk: async (chunk) => void stored.push(chunk.sequence ?? 0),
        finish: async () => true,
        abort() {},
      };
      const b = await start(2, { tls: authority.issue("n2", "DNS:n2.example"), onSnapshot: () => sink });
      const a = await start(1, {
        tls: authority.issue("n1", "DNS:n1.example"),
        resolve: async () => ["127.0.0.1"],
      });
      a.transport.setPeers([named(b.port)]);
      await until("the link", () => a.connected.includes(2));
      const message = new Message(MessageKind.Snapshot, 1, 2, 3);
      const confState = {
        voters: [1, 2],
        votersOutgoing: [],
        learners: [],
        learnersNext: [],
        autoLeave: false,
      };
      message.snapshot = { index: 9, term: 2, confState };
      const chunk = { sequence: 0, last: true, message: toWire(message) };
      const source = { transferId: "t", next: async () => chunk, close() {} };
      assert.equal(await a.transport.sendSnapshot(2, source), true);
      assert.deepEqual(stored, [0]);
    });

    it("is refused with the certificate of another name, and found by IP address without a warning", async () => {
      const warnings: Error[] = [];
      const note = (warning: Error) => warnings.push(warning);
      process.on("warning", note);
      const wrong = await start(2, { tls: authority.issue("n2", "DNS:n3.example") });
      const right = await start(3, { tls: authority.issue("n3", "IP:127.0.0.1") });
      const a = await start(1, {
        tls: authority.issue("n1", "DNS:n1.example"),
        resolve: async () => ["127.0.0.1"],
      });
      a.transport.setPeers([named(wrong.port), right.target]);
      await until("the link by address", () => a.connected.includes(3));
      a.transport.send(3, heartbeat(1, 3));
      await until("a frame", () => right.received.length === 1);
      await until("the refusal", () => /ERR_TLS_CERT|altnames/.test(JSON.stringify(a.log.lines)));
      process.off("warning", note);
      assert.deepEqual(a.connected, [3]);
      assert.deepEqual(warnings.map(String), []);
    });
  });
});
