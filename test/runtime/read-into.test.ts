import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { readInto } from "../../src/runtime/read-into.js";
import { until } from "../until.js";

describe("reading an accepted socket into a message", () => {
  const sent = randomBytes(3_000_000);
  let client: Socket;
  let socket: Socket;

  beforeEach(async () => {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    client = connect((server.address() as AddressInfo).port, "127.0.0.1");
    [socket] = (await once(server, "connection")) as [Socket];
    server.close();
  });
  afterEach(() => {
    client.destroy();
    socket.destroy();
  });

  /** Pauses after each read. */
  function receive() {
    const got = {
      message: Buffer.alloc(sent.length + 1),
      length: 0,
      copied: 0,
      whilePaused: 0,
      isDirect: false,
    };
    got.isDirect = readInto(socket, {
      rest: () => got.message.subarray(got.length),
      take(bytes) {
        if (socket.isPaused()) got.whilePaused++;
        if (bytes.buffer !== got.message.buffer) got.copied += bytes.length;
        got.length += bytes.copy(got.message, got.length);
        socket.pause();
        setImmediate(() => socket.resume());
      },
    });
    return got;
  }

  it("copies only the first read, and keeps pause and end", async () => {
    const got = receive();
    client.end(sent);
    await once(socket, "end");
    assert.ok(got.isDirect, "this version of Node has the fields of `onread`");
    assert.ok(got.message.subarray(0, got.length).equals(sent));
    assert.ok(got.copied <= 64 * 1024);
    assert.equal(got.whilePaused, 0);
  });

  it("keeps the order of bytes that had arrived before", async () => {
    client.end(sent);
    await until("bytes wait in the stream", 10_000, () => socket.readableLength > 0);
    const got = receive();
    await once(socket, "end");
    assert.ok(got.message.subarray(0, got.length).equals(sent));
  });
});
