import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync, utimesSync, writeFileSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { Duplex } from "node:stream";
import { buffer } from "node:stream/consumers";
import { GuessGuard } from "../../src/auth/users/guess-guard.js";
import type { FileNode, PeerInfo } from "../../src/filenode/api.js";
import { serveStream } from "../../src/protocols/grpc/stream.js";
import { smbProtocol } from "../../src/protocols/smb/server.js";
import { frameOf, Framer } from "../../src/protocols/smb/wire/frames.js";
import { HEADER, SMB2_ECHO, SMB2_READ, SMB2_WRITE } from "../../src/protocols/smb/wire/header.js";
import { fixed, SmbTalker } from "../../src/testing/smb/talker.js";
import type { Vfs, VfsFile } from "../../src/vfs/api.js";
import { ErrorCode, errorDetail, HoldfastError } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { limits } from "../../src/wire/limits.js";
import { frameMemory } from "../../src/wire/piece.js";
import { until } from "../until.js";
import { userNamed } from "./smb/loopback.js";
import { type DavNode, DavWorld, PASSWORD } from "./webdav/dav-world.js";

const PIECE = limits.pieceBytesMax;
/** More than the kernel buffers of a connection hold. */
const PIECES = 14;
const WITHIN_MS = 30_000;

/** Overwrites every buffer that is free for reuse, as the next requests would. Returns their memory. */
function overwriteFree(): Set<ArrayBufferLike> {
  const taken = Array.from({ length: 32 }, () => frameMemory(PIECE + 1_024).fill(0xee));
  return new Set(taken.map((each) => each.buffer));
}

describe("a reused buffer is never handed out while something reads it", function () {
  this.timeout(60_000);
  const content = randomBytes(PIECES * PIECE);
  let world: DavWorld;
  let node: DavNode;
  let ends: (() => void)[];
  /** What the share has read and has been asked to write. */
  let pieces: Uint8Array[];
  let beforeWrite: (data: Uint8Array) => void;

  const watched = (file: VfsFile): VfsFile => {
    const [read, write] = [file.read.bind(file), file.write.bind(file)];
    file.read = async (offset, length) => {
      const data = await read(offset, length);
      pieces.push(data);
      return data;
    };
    file.write = async (offset, data) => {
      pieces.push(data);
      beforeWrite(data);
      await write(offset, data);
    };
    return file;
  };
  const storage = (vfs: Vfs): Vfs => {
    const open = vfs.open.bind(vfs);
    vfs.open = async (path, options) => watched(await open(path, options));
    return vfs;
  };
  const isFree = (piece: Uint8Array | undefined) => piece !== undefined && overwriteFree().has(piece.buffer);

  beforeEach(async () => {
    [pieces, ends, beforeWrite] = [[], [], () => {}];
    world = await DavWorld.startWith({ storage }, "n1");
    node = world.nodes[0] as DavNode;
    writeFileSync(join(world.share, "file"), content);
    utimesSync(join(world.share, "file"), 1, 1);
  });
  afterEach(async () => {
    for (const end of ends) end();
    await world.destroy();
  });

  async function smb() {
    const { runtime } = world;
    const listener = createServer().listen(0, "127.0.0.1");
    await once(listener, "listening");
    const protocol = smbProtocol(
      {
        name: "n1",
        runtime,
        node: node.node,
        users: { find: userNamed },
        guard: new GuessGuard(runtime),
        shares: () => [{ name: "demo" }],
        encrypt: false,
      },
      {
        listen: async (onConnection) => void listener.on("connection", onConnection),
        close: () => void listener.close(),
      },
    );
    await protocol.start();
    const socket = connect((listener.address() as AddressInfo).port, "127.0.0.1");
    const [accepted] = (await once(listener, "connection")) as [Socket];
    ends.push(
      () => socket.destroy(),
      () => protocol.close(),
      () => listener.close(),
    );
    const talker = new SmbTalker(
      (message) => void socket.write(Buffer.concat([frameOf([message]), message])),
    );
    const framer = new Framer((message) => talker.receive(message));
    socket.on("data", (bytes: Buffer) => framer.take(bytes));
    await talker.ready();
    await talker.must(SMB2_ECHO, fixed(4), { credits: 1_000 });
    const { file } = await talker.create("file");
    const write = (data: Buffer) => ({
      command: SMB2_WRITE,
      body: Buffer.concat([fixed(49, { u16_2: HEADER + 48, u32_4: data.length, b_16: file }), data]),
      charge: 16,
    });
    return { socket, accepted, talker, file, write };
  }

  const stored = () => readFileSync(join(world.share, "file")).subarray(0, PIECE);

  it("an SMB write keeps it until it is written, and frees it then", async () => {
    const { talker, write } = await smb();
    const data = randomBytes(PIECE);
    beforeWrite = overwriteFree;
    assert.equal((await talker.ask(write(data)))[0]?.status, 0);
    assert.ok(stored().equals(data));
    assert.ok(isFree(pieces[0]));
  });

  it("an SMB write that was retried keeps it for good", async () => {
    const { talker, write } = await smb();
    const data = randomBytes(PIECE);
    beforeWrite = () => {
      overwriteFree();
      if (pieces.length === 1) throw new HoldfastError(ErrorCode.SHARE_UNAVAILABLE, "the mount is gone");
    };
    assert.equal((await talker.ask(write(data)))[0]?.status, 0);
    assert.equal(pieces.length, 2);
    assert.ok(stored().equals(data));
    assert.ok(!isFree(pieces[0]));
  });

  it("an SMB write keeps it for the rest of its compound", async () => {
    const { talker, write } = await smb();
    beforeWrite = overwriteFree;
    const responses = await talker.ask(write(randomBytes(PIECE)), {
      ...write(Buffer.from("second")),
      charge: 1,
    });
    assert.deepEqual(
      responses.map(({ status }) => status),
      [0, 0],
    );
    assert.equal(stored().toString("latin1", 0, 6), "second");
  });

  it("an SMB read keeps it until the socket has sent it", async () => {
    const { socket, accepted, talker, file } = await smb();
    socket.pause();
    const reads = Array.from({ length: PIECES }, (_, i) =>
      talker.must(SMB2_READ, fixed(49, { u32_4: PIECE, u64_8: i * PIECE, b_16: file }), { charge: 16 }),
    );
    await until("responses wait for the client", WITHIN_MS, () => accepted.writableLength > 2 * PIECE);
    overwriteFree();
    socket.resume();
    const data = (await Promise.all(reads)).map(({ body }) => body.subarray(16));
    assert.ok(Buffer.concat(data).equals(content));
    // The client's framer takes free buffers too.
    const reused = new Set(data.map((each) => each.buffer));
    assert.ok(pieces.some((piece) => reused.has(piece.buffer)));
  });

  it("a WebDAV GET keeps it until the socket has sent it", async () => {
    const connected = once(node.listener, "connection");
    const request = get(`${node.url}/demo/file`, { auth: `anna:${PASSWORD}`, agent: false });
    const [response] = (await once(request, "response")) as [IncomingMessage];
    const [accepted] = (await connected) as [Socket];
    await until("the body waits for the client", WITHIN_MS, () => accepted.writableLength >= PIECE);
    overwriteFree();
    assert.ok((await buffer(response)).equals(content));
    assert.ok(new Set(pieces.map((piece) => piece.buffer)).size < PIECES);
  });

  it("a gRPC write frees it only if it has succeeded, and is no append", async () => {
    const late = { error: errorDetail(ErrorCode.DEADLINE_EXCEEDED, "the write still runs") };
    const isFreed = async (request: (data: Buffer) => v1.IFileRequest, response: v1.IFileResponse) => {
      const data = frameMemory(PIECE + 20).subarray(20);
      const stream = new Duplex({ objectMode: true, read() {}, write: () => stream.emit("response") });
      const fileNode = { connect: () => ({ call: async () => response, close() {} }) };
      serveStream(
        fileNode as unknown as FileNode,
        {} as PeerInfo,
        stream as unknown as Parameters<typeof serveStream>[2],
      );
      stream.push(request(data));
      await once(stream, "response");
      return isFree(data);
    };
    assert.ok(await isFreed((data) => ({ stage: { data } }), { write: {} }));
    assert.ok(await isFreed((data) => ({ write: { data } }), { write: {} }));
    assert.ok(!(await isFreed((data) => ({ stage: { data } }), late)));
    assert.ok(!(await isFreed((data) => ({ write: { data, append: true } }), { write: {} })));
  });
});
