import assert from "node:assert/strict";
import { SMB2_LOGOFF, SMB2_TREE_DISCONNECT } from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_DIRECTORY_NOT_EMPTY,
  STATUS_DISK_FULL,
  STATUS_IO_DEVICE_ERROR,
} from "../../../src/protocols/smb/wire/status.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { syncedContent } from "../../filenode/synced-content.js";
import { fixed } from "./client.js";
import { closeRequest, ioctlRequest, must, send, setInfoRequest, writeRequest } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const FSCTL_SRV_REQUEST_RESUME_KEY = 0x140078;
const FSCTL_SRV_COPYCHUNK_WRITE = 0x1480f2;

async function written() {
  const world = new SmbWorld();
  const anna = await client(await world.server());
  const { file } = await anna.create("file");
  await must(anna, writeRequest(file, "text"));
  return { world, anna, file };
}

describe("SMB: delete on close of a directory that is not empty", () => {
  it("closes with success, and keeps the directory", async () => {
    const anna = await client(await new SmbWorld().server());
    const { file } = await anna.create("full", { access: 0x10080, options: 0x1001 });
    await must(anna, closeRequest((await anna.create("full\\kept")).file));
    await must(anna, closeRequest(file));
    assert.equal((await anna.create("full\\kept", { disposition: 1 })).status, 0);
  });

  it("fails if SET_INFO accepted the delete before the entry was made past Holdfast", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server());
    const { file } = await anna.create("raced", { access: 0x10080, options: 1 });
    await must(anna, setInfoRequest(file, 13, Buffer.from([1])));
    await world.nodes.get("n1")?.vfs.makeDirectory("raced/kept");
    assert.equal((await send(anna, closeRequest(file))).status, STATUS_DIRECTORY_NOT_EMPTY);
  });
});

describe("SMB: the close of a non-durable handle on a continuously available share", () => {
  it("leaves what was written on the storage, also as part of a tree disconnect or a logoff", async () => {
    for (const command of [null, SMB2_TREE_DISCONNECT, SMB2_LOGOFF] as const) {
      const { world, anna, file } = await written();
      await must(anna, command === null ? closeRequest(file) : { command, body: fixed(4) });
      assert.equal(await syncedContent(world, "file"), "text");
    }
  });

  it("leaves a server-side copy on the storage", async () => {
    const { world, anna, file } = await written();
    const { body } = await must(anna, ioctlRequest(FSCTL_SRV_REQUEST_RESUME_KEY, file));
    const { file: copy } = await anna.create("copy");
    // MS-SMB2 2.2.31.1: the source's key, and one chunk of four bytes.
    const chunks = Buffer.concat([body.subarray(48, 72), Buffer.alloc(32)]);
    chunks.writeUInt32LE(1, 24);
    chunks.writeUInt32LE(4, 48);
    await must(anna, ioctlRequest(FSCTL_SRV_COPYCHUNK_WRITE, copy, chunks));
    await must(anna, closeRequest(copy));
    assert.equal(await syncedContent(world, "copy"), "text");
  });

  it("fails with the status of a failed fsync", async () => {
    for (const [code, status] of [
      [ErrorCode.DISK_FULL, STATUS_DISK_FULL],
      [ErrorCode.FILE_NOT_AVAILABLE, STATUS_IO_DEVICE_ERROR],
    ] as const) {
      const { world, anna, file } = await written();
      world.faults = (operation) => {
        if (operation === "sync") throw new HoldfastError(code, "the storage says no");
      };
      assert.equal((await send(anna, closeRequest(file))).status, status);
      assert.equal((await anna.create("file", { sharing: 0 })).status, 0);
    }
  });
});
