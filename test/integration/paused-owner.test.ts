import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { access } from "../../src/wire/access.js";
import { GrpcClientNetwork } from "../../src/client/index.js";
import type { ClientStream } from "../../src/client/connection/transport-api.js";
import { filenodeLimits } from "../../src/filenode/options.js";
import { realClock, realRandom } from "../../src/runtime/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { TestCluster, until } from "./cluster.js";
import { noteRepeat } from "../repeated.js";

const TRIES = Number(process.env["PAUSED_TRIES"] ?? 1);
const PIECE = 64 * 1024;
const PIECES = 128;
const OLD = 0x4f;
const NEW = 0x4e;

/** How often a try is made again of which a stall of the machine has left nothing to see. */
const VOID_MAX = 5;

/** A client without a will of its own: what it did not send again is never sent again. */
class Raw {
  private readonly waiting = new Map<
    number,
    { resolve: (response: v1.IFileResponse) => void; reject: (error: Error) => void }
  >();
  private nextId = 1;
  private closed = false;

  private constructor(private readonly stream: ClientStream<v1.IFileRequest>) {}

  static async dial(network: GrpcClientNetwork, address: string): Promise<Raw> {
    const holder: { raw?: Raw } = {};
    const stream = await network.openFileStream(address, 10_000, {
      onMessage: (response) => holder.raw?.waiting.get(response.id ?? 0)?.resolve(response),
      onClosed: () => holder.raw?.gone(),
    });
    holder.raw = new Raw(stream);
    return holder.raw;
  }

  ask(request: v1.IFileRequest): Promise<v1.IFileResponse> {
    const id = this.nextId++;
    return new Promise((resolve, reject) => {
      if (this.closed) return reject(new Error("the stream has ended"));
      this.waiting.set(id, { resolve, reject });
      this.stream.send({ ...request, id });
    });
  }

  async must(request: v1.IFileRequest): Promise<v1.IFileResponse> {
    const response = await this.ask(request);
    assert.equal(
      response.error ?? null,
      null,
      `${ErrorCode[response.error?.code ?? 0]}: ${response.error?.message}`,
    );
    return response;
  }

  close(): void {
    this.stream.close();
    this.gone();
  }

  private gone(): void {
    this.closed = true;
    for (const { reject } of this.waiting.values()) reject(new Error("the stream has ended"));
    this.waiting.clear();
  }
}

/** What one pause came to. */
interface Result {
  /** The pieces of the old owner that lie over those of the new one, by their numbers. */
  readonly late: number[];
  readonly acknowledged: number;
}

/** A client of the owner with its writes sent, the first of them answered. */
interface Queued {
  readonly client: Raw;
  readonly guid: Uint8Array;
  readonly createGuid: Uint8Array;
  readonly session: v1.ISessionInfo;
  readonly handleId: Uint8Array | null;
  readonly acknowledged: () => number;
}

/** Queues writes at the owner, stops it in the middle, lets another take over and write, and wakes it up. */
async function pauseOwner(
  cluster: TestCluster,
  fenced: "none" | "copy" | "command",
  name: string,
): Promise<Result> {
  for (let tries = 0; ; tries++) {
    const result = await pausedOnce(cluster, fenced, `${name}-${tries}`);
    // Where this process was held until all was answered, nothing was queued when the owner was stopped.
    if (result.acknowledged < PIECES) return result;
    assert.ok(tries < VOID_MAX, "every write was answered before the owner was stopped");
    noteRepeat("every write was answered before the owner was stopped");
    await restarted(cluster);
  }
}

async function pausedOnce(
  cluster: TestCluster,
  fenced: "none" | "copy" | "command",
  name: string,
): Promise<Result> {
  const network = new GrpcClientNetwork(realClock);
  try {
    const owner = cluster.nodes[0] ?? assert.fail();
    // A stall of the machine costs the owner its lease, and this client starts over.
    const queued = await until("the first write is acknowledged", 60_000, () =>
      queueWrites(network, owner.grpc, name),
    );
    cluster.signal(owner.name, "SIGSTOP");
    await until("another has taken over and written all", 60_000, () =>
      takeOver(cluster, network, queued, owner.name, name),
    );
    if (fenced === "command")
      await until("the fence killed the owner", 60_000, () => !cluster.isRunning(owner.name));
    else {
      cluster.signal(owner.name, "SIGCONT");
      // It notices that it was taken for dead, lets go of everything and registers again.
      await cluster.untilReady([owner.name]);
    }
    const content = await readFile(join(cluster.share, name));
    const acknowledged = queued.acknowledged();
    queued.client.close();
    const late: number[] = [];
    for (let i = 0; i < PIECES; i++)
      if (content.subarray(i * PIECE, (i + 1) * PIECE).includes(OLD)) late.push(i);
    assert.equal(content.length, PIECE * PIECES);
    return { late, acknowledged };
  } finally {
    network.close();
  }
}

async function queueWrites(network: GrpcClientNetwork, address: string, name: string): Promise<Queued> {
  const guid = realRandom.bytes(16);
  const createGuid = realRandom.bytes(16);
  const client = await Raw.dial(network, address);
  const attached = await client.must({ attach: { open: { clientGuid: guid, protocolVersion: 1 } } });
  const opened = await client.must({
    open: {
      share: "demo",
      path: name,
      desiredAccess: access.readData | access.writeData,
      shareMode: { read: true, write: true },
      disposition: v1.Disposition.OPEN_IF,
      createGuid,
      kind: v1.HandleKind.PERSISTENT,
    },
  });
  let acknowledged = 0;
  const handle = opened.open?.handle ?? null;
  const data = new Uint8Array(PIECE).fill(OLD);
  const writes = Array.from({ length: PIECES }, async (_, i) => {
    await client.must({ write: { handle, offset: i * PIECE, data } });
    acknowledged += 1;
  });
  const ended = Promise.allSettled(writes);
  try {
    await Promise.race(writes);
  } catch (error) {
    client.close();
    await ended;
    throw error;
  }
  const handleId = handle?.persistent ?? null;
  const session = attached.session ?? {};
  return { client, guid, createGuid, session, handleId, acknowledged: () => acknowledged };
}

/** The session at whoever has it now, and every piece written by it; rejects where that changes on the way. */
async function takeOver(
  cluster: TestCluster,
  network: GrpcClientNetwork,
  queued: Queued,
  not: string,
  path: string,
): Promise<true> {
  const successor = await takeUp(cluster, network, queued, not);
  try {
    const { handleId, createGuid } = queued;
    const again = await successor.must({ reconnect: { handleId, createGuid, persistent: true, path } });
    const handle = again.open?.handle ?? null;
    const data = new Uint8Array(PIECE).fill(NEW);
    for (let i = 0; i < PIECES; i++) await successor.must({ write: { handle, offset: i * PIECE, data } });
    return true;
  } finally {
    successor.close();
  }
}

async function takeUp(
  cluster: TestCluster,
  network: GrpcClientNetwork,
  { session, guid }: Queued,
  not: string,
): Promise<Raw> {
  const context = {
    sessionId: session.sessionId ?? 0,
    clientGuid: guid,
    resumeToken: session.resumeToken ?? null,
    protocolVersion: 1,
    channelSequence: 1,
    redirect: true,
  };
  const rejections: string[] = [];
  for (const node of cluster.nodes) {
    if (node.name === not) continue;
    // The fence ends whoever has lost its lease, in a stall of the machine this one too.
    if (!cluster.isRunning(node.name)) cluster.startNode(node.name);
    const client = await Raw.dial(network, node.grpc);
    const response = await client.ask({ attach: { resume: { context } } });
    if (!response.error) return client;
    rejections.push(`${node.name}: ${response.error.message}`);
    client.close();
  }
  throw new Error(rejections.join("; "));
}

/** Every node that was ended is started, and serves. */
async function restarted(cluster: TestCluster): Promise<void> {
  for (const node of cluster.nodes) if (!cluster.isRunning(node.name)) cluster.startNode(node.name);
  await cluster.untilReady();
}

describe("an owner that is stopped past its lease with writes queued", function () {
  this.timeout(300_000 + TRIES * 60_000);
  let cluster: TestCluster | undefined;

  afterEach(async () => {
    await cluster?.destroy();
    cluster = undefined;
  });

  async function started(fence: (directory: string) => string): Promise<TestCluster> {
    cluster = await TestCluster.create();
    for (const node of cluster.nodes) appendFileSync(node.config, `\n${fence(cluster.folder)}\n`);
    cluster.startAll();
    await cluster.untilReady();
    return cluster;
  }

  it(`lands none of them with copies, in any of ${TRIES} tries`, async () => {
    const running = await started(() => "fence: { copyOnTakeover: true }");
    for (let i = 0; i < TRIES; i++) {
      const { late, acknowledged } = await pauseOwner(running, "copy", `copy-${i}`);
      assert.deepEqual(late, [], `try ${i}: ${acknowledged} pieces had been acknowledged`);
      await running.untilReady();
    }
  });

  it(`lands none of them with a command that kills, in any of ${TRIES} tries`, async () => {
    const running = await started(
      (directory) => `fence: { command: ["sh", "-c", "kill -9 $(cat ${directory}/{node}/pid)"] }`,
    );
    for (let i = 0; i < TRIES; i++) {
      const { late } = await pauseOwner(running, "command", `command-${i}`);
      assert.deepEqual(late, [], `try ${i}`);
      await restarted(running);
    }
  });

  it(`lands at most what the kernel had without a fence, in each of ${TRIES} tries`, async () => {
    const running = await started(() => "fence: { copyOnTakeover: false }");
    const counts: number[] = [];
    for (let i = 0; i < TRIES; i++) {
      const { late } = await pauseOwner(running, "none", `none-${i}`);
      counts.push(late.length);
      // One handle has one write in the kernel at a time, joined of neighbours; the rest wait where the lease is looked at again.
      const bytes = ((late.at(-1) ?? 0) + 1 - (late[0] ?? 0)) * PIECE;
      assert.ok(bytes <= filenodeLimits.joinedWriteBytesMax, `try ${i}: late are pieces ${late.join(", ")}`);
      await running.untilReady();
    }
    console.log(`      late pieces without a fence, a try: ${counts.join(", ")}`);
  });
});
