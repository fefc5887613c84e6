import { clusterRecord } from "../../src/state/tables/records.js";
import assert from "node:assert/strict";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { Entry, EntryKind, Message, MessageKind, type RaftStatus } from "../../src/raft/index.js";
import { entryBytes } from "../../src/raft/log/size.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { APPEND_BYTES_MAX, toWire } from "../../src/transport/index.js";
import { introductions } from "../../src/replica/meetings.js";
import type { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { bareMember } from "../replica/bare-member.js";
import { seedOr } from "../soak.js";
import { callRaw, framed } from "./raw-calls.js";
import { commitsOf, freePort, heartbeat, startNode, until, type Node, type NodeSetup } from "./fixtures.js";

const SEED = seedOr(7);

describe("peer links", () => {
  const nodes: Node[] = [];
  const start = async (raftId: number, setup?: NodeSetup) => {
    const node = await startNode(raftId, setup);
    nodes.push(node);
    return node;
  };
  afterEach(async () => {
    for (const node of nodes.splice(0)) await node.stop();
  });

  async function pair(first: NodeSetup = {}, second: NodeSetup = {}): Promise<[Node, Node]> {
    const [a, b] = [await start(1, first), await start(2, second)];
    a.transport.setPeers([a.target, b.target]);
    b.transport.setPeers([a.target, b.target]);
    return [a, b];
  }

  async function joined(): Promise<[Node, Node]> {
    const [a, b] = await pair();
    await until("both links up", () => a.connected.includes(2) && b.connected.includes(1));
    return [a, b];
  }

  it("carry frames in order, both ways", async () => {
    const [a, b] = await joined();
    for (let i = 1; i <= 500; i++) {
      a.transport.send(2, heartbeat(1, 2, i));
      if (i % 7 === 0) a.transport.flush();
      b.transport.send(1, heartbeat(2, 1, i));
    }
    await until("all frames", () => commitsOf(a).length === 500 && commitsOf(b).length === 500);
    const expected = Array.from({ length: 500 }, (_, i) => i + 1);
    assert.deepEqual(commitsOf(b), expected);
    assert.deepEqual(commitsOf(a), expected);
    assert(b.received.every(({ from }) => from === 1));
  });

  it("send the core messages of a turn as one frame, others in their place between", async () => {
    const [a, b] = await joined();
    for (let i = 1; i <= 20; i++) a.transport.send(2, heartbeat(1, 2, i));
    a.transport.send(2, { leaseRevoked: { node: "n3", incarnation: 4, silentMs: 5 } });
    a.transport.send(2, heartbeat(1, 2, 21));
    a.transport.flush();
    await until("all frames", () => b.received.length === 3);
    assert.deepEqual(
      b.received.map(({ frame }) => frame.raft?.messages?.length ?? frame.leaseRevoked?.node),
      [20, "n3", 1],
    );
  });

  it("carry every kind of frame that members send", async () => {
    const [a, b] = await joined();
    const frames: v1.IPeerFrame[] = [
      heartbeat(1, 2, 1),
      { forward: { term: 1, originBoot: 2, proposals: [{ proposal: 3, command: Buffer.of(1) }] } },
      { forwardRefused: { term: 1, originBoot: 2, proposals: [3] } },
      { leaseRevoked: { node: "n3", incarnation: 4 } },
      { stateDigest: { index: 5, digest: 6 } },
    ];
    for (const frame of frames) a.transport.send(2, frame);
    await until(
      "all frames, or the end of the link",
      () => b.received.length === frames.length || a.disconnected.length > 0,
    );
    assert.deepEqual(a.disconnected, []);
    const kinds = (frame: v1.IPeerFrame) => Object.keys(frame).join();
    assert.deepEqual(
      b.received.map(({ frame }) => kinds(frame)),
      frames.map(kinds),
    );
  });

  it("split what is larger than a frame", async () => {
    const [a, b] = await joined();
    const data = Buffer.alloc(4000, 1);
    const message = { kind: 0, from: 1, to: 2, term: 1, logTerm: 0, index: 0 };
    for (let i = 0; i < 10; i++)
      a.transport.send(2, {
        raft: { messages: [{ ...message, index: i, entries: [{ index: i + 1, term: 1, data }] }] },
      });
    a.transport.flush();
    await until("all messages", () => commitsOf(b).length === 10);
    assert.deepEqual(
      b.received.map(({ frame }) => frame.raft?.messages?.length),
      [4, 4, 2],
    );
  });

  it("carry an append of the largest size, whatever its entries are", async () => {
    const [a, b] = await joined();
    const sizes = [0, 130, 20_000, limits.commandBytesMax];
    for (const size of sizes) {
      const message = new Message(MessageKind.Append, 1, 2, 2 ** 50);
      message.index = 2 ** 50 - 1;
      message.logTerm = 2 ** 50;
      const data = Buffer.alloc(size);
      const entries: Entry[] = [];
      for (let bytes = 0, index = 2 ** 50; ; index++) {
        const entry = new Entry(2 ** 50, index, EntryKind.Normal, data);
        bytes += entryBytes(entry);
        if (bytes > APPEND_BYTES_MAX) break;
        entries.push(entry);
      }
      message.entries = entries;
      a.transport.send(2, { raft: { messages: [toWire(message)] } });
      const before = b.received.length;
      await until(`entries of ${size} bytes`, () => b.received.length > before);
      assert.equal(b.received.at(-1)?.frame.raft?.messages?.[0]?.entries?.length, entries.length);
    }
    assert.deepEqual(a.disconnected, []);
  });

  it("leave by themselves when nobody flushes", async () => {
    const [a, b] = await joined();
    a.transport.send(2, heartbeat(1, 2, 1));
    await until("the frame", () => commitsOf(b).length === 1);
  });

  it("come back within the backoff after the peer restarts, and tell when it goes", async () => {
    const [a, b] = await joined();
    const { port } = b;
    await b.stop();
    await until("the break is noticed", () => a.disconnected.length === 1);
    assert.equal(a.disconnected[0]?.peer, 2);
    a.transport.send(2, heartbeat(1, 2, 99));
    assert.equal(a.meter.counter("peer_frames_dropped", { peer: "n2" }), 1);
    const again = await start(2, { port });
    again.transport.setPeers([a.target]);
    await until("the link is up again", () => a.connected.length === 2);
    a.transport.send(2, heartbeat(1, 2, 100));
    await until("a frame", () => commitsOf(again).length === 1);
    assert.deepEqual(commitsOf(again), [100]);
  });

  it("say their last words before they close", async () => {
    const [a, b] = await joined();
    for (let i = 1; i <= 50; i++) a.transport.send(2, heartbeat(1, 2, i));
    await a.stop();
    await until("the last words", () => commitsOf(b).length === 50);
  });

  it("say them also behind frames that fill the line", async () => {
    const [a, b] = await joined();
    const entries = [{ index: 1, term: 1, data: Buffer.alloc(32 * 1024) }];
    for (let commit = 1; commit < 50; commit++)
      a.transport.send(2, { raft: { messages: [{ from: 1, to: 2, term: 1, commit, entries }] } });
    a.transport.send(2, heartbeat(1, 2, 50));
    await a.stop();
    await until("the last words", () => commitsOf(b).length === 50);
  });

  it("are dialled until the peer is there", async () => {
    const port = await freePort();
    const a = await start(1);
    a.transport.setPeers([{ raftId: 2, address: `127.0.0.1:${port}`, name: "n2" }]);
    await until("a failed dial", () => a.log.lines.some((line) => line.message === "peer link is down"));
    await start(2, { port });
    await until("the link", () => a.connected.includes(2));
  });

  it("give up on a peer that accepts and never answers, and go on trying", async () => {
    const sockets: Socket[] = [];
    const silent = createServer((socket) => sockets.push(socket));
    await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
    const { port } = silent.address() as AddressInfo;
    const a = await start(1, { options: { handshakeTimeoutMs: 100 } });
    a.transport.setPeers([{ raftId: 2, address: `127.0.0.1:${port}`, name: "n2" }]);
    await until("a second dial", () => sockets.length >= 2);
    assert(a.log.lines.some((line) => /no response within 100 ms/.test(JSON.stringify(line.fields))));
    assert.equal(a.connected.length, 0);
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => silent.close(resolve));
  });

  it("notice a peer that stops answering on a link that is up", async () => {
    const b = await start(2);
    // A relay that at some point forwards nothing any more, as a stopped process or a pulled cable does.
    let frozen = false;
    const sockets: Socket[] = [];
    const relay = createServer((near) => {
      const far = connect(b.port, "127.0.0.1");
      sockets.push(near, far);
      near.on("data", (bytes) => void (frozen || far.write(bytes)));
      far.on("data", (bytes) => void (frozen || near.write(bytes)));
      for (const socket of [near, far]) socket.on("error", () => socket.destroy());
    });
    await new Promise<void>((resolve) => relay.listen(0, "127.0.0.1", resolve));
    const { port } = relay.address() as AddressInfo;
    const a = await start(1, { options: { keepaliveMs: 100, keepaliveTimeoutMs: 100 } });
    a.transport.setPeers([{ raftId: 2, address: `127.0.0.1:${port}`, name: "n2" }]);
    await until("the link", () => a.connected.length > 0);
    frozen = true;
    await until("the break", () => a.disconnected.length === a.connected.length);
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => relay.close(resolve));
  });

  it("hang up on who is no longer a peer", async () => {
    const [a, b] = await joined();
    a.transport.setPeers([]);
    assert.deepEqual(a.disconnected, [{ peer: 2, reason: "no longer a peer" }]);
    assert.equal(a.meter.gauges.has("peer_connected{peer=n2}"), false);
    a.transport.send(2, heartbeat(1, 2, 1));
    b.transport.send(1, heartbeat(2, 1, 5));
    await until("the other direction still works", () => commitsOf(a).length === 1);
    assert.deepEqual(commitsOf(b), []);
  });

  it("bound what waits for a slow peer by dropping the newest, never by waiting", async () => {
    const options = { queueBytesMax: 100_000 };
    const [a, b] = await pair({ options });
    await until("the link", () => a.connected.includes(2));
    const data = Buffer.alloc(5000);
    for (let i = 1; i <= 100; i++)
      a.transport.send(2, {
        raft: {
          messages: [{ kind: 0, from: 1, to: 2, term: 1, commit: i, entries: [{ index: 1, term: 1, data }] }],
        },
      });
    const dropped = a.meter.counter("peer_frames_dropped", { peer: "n2" });
    assert(dropped >= 75 && dropped <= 85, `dropped ${dropped}`);
    await until("the rest arrives", () => commitsOf(b).length === 100 - dropped);
    assert.deepEqual(
      commitsOf(b),
      Array.from({ length: 100 - dropped }, (_, i) => i + 1),
      "the oldest, in order",
    );
  });

  describe("refuse", () => {
    async function rejection(dialler: NodeSetup, acceptor: NodeSetup = {}): Promise<string> {
      const b = await start(2, acceptor);
      const a = await start(1, dialler);
      a.transport.setPeers([b.target]);
      await until("the refusal", () => a.log.lines.some((line) => line.level === "warn"));
      assert.deepEqual(a.connected, []);
      assert.deepEqual(b.received, []);
      return JSON.stringify(a.log.lines.find((line) => line.level === "warn")?.fields);
    }

    it("another cluster, naming both", async () => {
      assert.match(await rejection({ self: { clusterId: "other" } }), /WRONG_CLUSTER.*other.*c1/);
    });

    it("a node that is not the one that was dialled", async () => {
      assert.match(await rejection({}, { self: { raftId: 3 } }), /UNKNOWN_MEMBER.*member 2.*member 3/);
    });

    it("a program older than the cluster, with one line at both ends, whoever dials", async () => {
      const member = bareMember({
        config: { raftId: 2, name: "n2", build: "1.1.0+new", newestLevel: 15 },
        machine: { cluster: () => clusterRecord({ level: 15 }) },
        raft: { status: () => ({ lastIndex: 9 }) as RaftStatus },
      });
      const old = await start(1);
      const present = await start(2, { self: { introductions: introductions(member) } });
      old.transport.setPeers([present.target]);
      const warned = ({ log }: Node) => log.lines.filter(({ level }) => level === "warn");
      await until("refusals", () => present.meter.counter("peer_links_refused") >= 3);
      const words = /member 1 is older than release 0.6.0, .* to 0.6.0 first, or stop all nodes/;
      for (const node of [old, present]) {
        assert.equal(warned(node).length, 1);
        assert.match(JSON.stringify(warned(node)), words);
      }
      assert.equal(old.refused[0]?.code, "UNSUPPORTED_VERSION");
      present.transport.setPeers([old.target]);
      await until("the other direction", () => warned(present).length === 2);
      assert.match(JSON.stringify(warned(present)[1]), words);
      assert.deepEqual([old.connected, present.connected], [[], []]);
    });

    it("a wiped disk, and tell the node that has it", async () => {
      const b = await start(2, { admit: (said) => (said.raftId === 1 ? "its data folder was wiped" : null) });
      const a = await start(1);
      a.transport.setPeers([b.target]);
      await until("the refusal", () => a.refused.length > 0);
      assert.deepEqual(a.refused[0], { peer: 2, code: "PERMISSION_DENIED" });
      await until("more refusals", () => b.meter.counter("peer_links_refused") >= 3);
      const lines = b.log.lines.filter(({ message }) => message === "rejected a peer link");
      assert.equal(lines.length, 1, "said once");
      assert.match(JSON.stringify(lines), /n1.*PERMISSION_DENIED.*wiped/);
    });

    it("an old incarnation", async () => {
      const admit = (said: { incarnation: number }) =>
        said.incarnation < 2 ? "incarnation 2 has taken its place" : null;
      assert.match(await rejection({}, { admit }), /PERMISSION_DENIED.*incarnation 2/);
    });

    it("a peer whose disk is not the one it had, also from the dialling side", async () => {
      const admit = (said: { raftId: number }) => (said.raftId === 2 ? "its data folder was wiped" : null);
      assert.match(await rejection({ admit }), /wiped/);
    });
  });

  describe("survive", () => {
    async function healthyAfter(assault: (port: number, b: Node) => Promise<void>): Promise<void> {
      const [a, b] = await joined();
      await assault(b.port, b);
      a.transport.send(2, heartbeat(1, 2, 4711));
      await until("a frame after the assault", () => commitsOf(b).includes(4711));
    }

    it("garbage on the port", async () => {
      console.log(`      SEED=${SEED}`);
      const random = Prng.fromSeed(SEED);
      await healthyAfter(async (port) => {
        for (let i = 0; i < 20; i++) await throwAt(port, Buffer.from(random.bytes(1 + random.below(5000))));
      });
    });

    it("garbage behind a good HTTP/2 preface", async () => {
      const random = Prng.fromSeed(SEED);
      const preface = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0", "latin1");
      await healthyAfter(async (port) => {
        for (let i = 0; i < 20; i++)
          await throwAt(port, Buffer.concat([preface, Buffer.from(random.bytes(1 + random.below(2000)))]));
      });
    });

    it("frames that are no protobuf, truncated, oversized or out of protocol", async () => {
      const random = Prng.fromSeed(SEED);
      await healthyAfter(async (port, b) => {
        const statuses: string[] = [];
        for (let i = 0; i < 20; i++) {
          const body = Buffer.from(random.bytes(1 + random.below(300)));
          statuses.push(await callRaw(port, "Link", framed(body)));
        }
        const truncated = framed(Buffer.alloc(100)).subarray(0, 50);
        statuses.push(await callRaw(port, "Link", truncated));
        const oversized = Buffer.alloc(5);
        oversized.writeUInt32BE(64 * 1024 * 1024, 1);
        assert.equal(
          await callRaw(port, "Link", oversized),
          "8",
          "RESOURCE_EXHAUSTED, before the body is there",
        );
        assert(
          statuses.every((status) => status !== "0"),
          `some garbage was taken: ${statuses.join(",")}`,
        );
        assert.deepEqual(b.received, []);
      });
    });

    it("a malformed core message on a good link: the link goes, with the reason", async () => {
      const [a, b] = await joined();
      const bad: v1.IPeerFrame = { raft: { messages: [{ kind: 99, from: 1, to: 2, term: 1 }] } };
      a.transport.send(2, bad);
      await until("the link breaks", () => a.disconnected.length === 1);
      assert.match(
        a.disconnected[0]?.reason ?? "",
        /INVALID_ARGUMENT.*malformed frame: unknown message kind 99/,
      );
      await until("and comes back", () => a.connected.length === 2);
      assert.deepEqual(b.received, []);
    });
  });
});

/** Writes bytes to a port and waits until the other side hangs up or has taken them. */
async function throwAt(port: number, bytes: Buffer): Promise<void> {
  await new Promise<void>((resolve) => {
    const socket = connect(port, "127.0.0.1", () => {
      socket.end(bytes);
      socket.resume();
    });
    socket.on("error", () => resolve());
    socket.on("close", () => resolve());
    socket.setTimeout(30, () => socket.destroy());
  });
}
