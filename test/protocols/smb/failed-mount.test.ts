import assert from "node:assert/strict";
import {
  SMB2_CREATE,
  SMB2_FLUSH,
  SMB2_QUERY_INFO,
  SMB2_READ,
} from "../../../src/protocols/smb/wire/header.js";
import { STATUS_FILE_NOT_AVAILABLE } from "../../../src/protocols/smb/wire/status.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { quiet } from "../../filenode/world.js";
import { type Asked, createBody, fixed } from "./client.js";
import { listRequest, OPEN_DIRECTORY, send, writeRequest } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const REQUESTS: Readonly<Record<string, (file: Buffer, root: Buffer) => Asked>> = {
  open: () => ({ command: SMB2_CREATE, body: createBody("file", { disposition: 1 }) }),
  "open by substitute characters": () => ({ command: SMB2_CREATE, body: createBody("a\uf022b") }),
  read: (file) => ({ command: SMB2_READ, body: fixed(49, { u32_4: 4, b_16: file }) }),
  write: (file) => writeRequest(file, "more"),
  stat: (file) => ({
    command: SMB2_QUERY_INFO,
    body: fixed(41, { u8_2: 1, u8_3: 5, u32_4: 24, b_24: file }),
  }),
  list: (_, root) => listRequest(root, "*"),
  find: (_, root) => listRequest(root, "file"),
};

async function failing(code: ErrorCode, forMs: number) {
  const world = new SmbWorld();
  const anna = await client(await world.server());
  const { file } = await anna.create("file");
  await send(anna, writeRequest(file, "text"));
  const { file: root } = await anna.create("", OPEN_DIRECTORY);
  const untilMs = world.time.nowMs + forMs;
  world.faults = (_operation, _path, phase) => {
    if (phase === "before" && world.time.nowMs < untilMs)
      throw new HoldfastError(code, "the mount has failed");
  };
  return { world, anna, file, root, untilMs };
}

describe("SMB: an error of a failed mount never reaches the client", () => {
  for (const code of [ErrorCode.LEASE_LOST, ErrorCode.SHARE_UNAVAILABLE]) {
    it(`${ErrorCode[code]}: the request is held until the storage is back`, async () => {
      for (const [name, requestOf] of Object.entries(REQUESTS)) {
        const { world, anna, file, root, untilMs } = await failing(code, 100);
        assert.equal((await world.until(send(anna, requestOf(file, root)))).status, 0, name);
        assert.ok(world.time.nowMs >= untilMs, name);
      }
    });

    it(`${ErrorCode[code]}: if it stays away, the connection is closed without a response`, async () => {
      for (const [name, requestOf] of Object.entries(REQUESTS)) {
        const { world, anna, file, root } = await failing(code, Infinity);
        const { status } = await world.until(send(anna, requestOf(file, root)), 5_000);
        assert.deepEqual([anna.closed, status], [true, -1], name);
      }
    });
  }
});

describe("SMB: the node gives up its incarnation, as after a remount", () => {
  it("closes the connection of an idle client, whose next request would find no session", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server());
    await anna.create("file");
    world.nodes.get("n1")?.lease.giveUp();
    await quiet();
    assert.equal(anna.closed, true);
  });
});

describe("SMB: one descriptor is stale, on a mount that works", () => {
  async function stale(operation: string) {
    const world = new SmbWorld();
    const anna = await client(await world.server());
    const { file } = await anna.create("file");
    await send(anna, writeRequest(file, "text"));
    let isStale = true;
    world.faults = (what, _path, phase) => {
      if (what === "open") isStale = false;
      if (phase === "before" && what === operation && isStale)
        throw new HoldfastError(ErrorCode.FILE_NOT_AVAILABLE, "ESTALE");
    };
    return (requestOf: (file: Buffer, root: Buffer) => Asked) =>
      world.until(send(anna, requestOf(file, file)));
  }

  for (const operation of ["read", "write"])
    it(`a ${operation} succeeds on a new one`, async () => {
      const ask = await stale(operation);
      assert.equal((await ask(REQUESTS[operation] ?? assert.fail())).status, 0);
    });

  it("a flush fails, since the writes before it may be lost", async () => {
    const ask = await stale("sync");
    const { status } = await ask((file) => ({ command: SMB2_FLUSH, body: fixed(24, { b_8: file }) }));
    assert.equal(status, STATUS_FILE_NOT_AVAILABLE);
  });
});
