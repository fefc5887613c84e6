import assert from "node:assert/strict";
import {
  FSCTL_QUERY_ALLOCATED_RANGES,
  FSCTL_SET_SPARSE,
  FSCTL_SET_ZERO_DATA,
} from "../../../src/protocols/smb/wire/fsctl.js";
import { SMB2_LOCK, SMB2_SET_INFO } from "../../../src/protocols/smb/wire/header.js";
import { STATUS_FILE_LOCK_CONFLICT } from "../../../src/protocols/smb/wire/status.js";
import { quiet } from "../../filenode/world.js";
import { context, fixed, leaseOf, type SmbClient } from "./client.js";
import { ioctlRequest, must, send, writeRequest } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const BLOCK = 4096;

function pair(first: number | bigint, second: number | bigint): Buffer {
  return Buffer.from(new BigUint64Array([BigInt(first), BigInt(second)]).buffer);
}

const zero = (file: Buffer, from: number | bigint, to: number | bigint) =>
  ioctlRequest(FSCTL_SET_ZERO_DATA, file, pair(from, to));

/** Offset and length of each, in blocks. */
async function rangesOf(smb: SmbClient, file: Buffer): Promise<number[]> {
  const { body } = await must(smb, ioctlRequest(FSCTL_QUERY_ALLOCATED_RANGES, file, pair(0, 2n ** 63n - 1n)));
  const output = body.subarray(48);
  return Array.from({ length: output.length / 8 }, (_, i) => Number(output.readBigUInt64LE(8 * i)) / BLOCK);
}

/** A sparse file of three blocks of data, open at n1. */
async function image() {
  const world = new SmbWorld();
  const [first, second] = [await world.server("n1"), await world.server("n2")];
  const anna = await client(first);
  const { file } = await anna.create("image");
  await must(anna, ioctlRequest(FSCTL_SET_SPARSE, file));
  await must(anna, writeRequest(file, "x".repeat(3 * BLOCK)));
  return { world, anna, file, ben: await client(second, "ben", 2) };
}

describe("SMB: sparse files", () => {
  it("a hole and the attribute are seen at another node, and the size stays", async () => {
    const { anna, file, ben } = await image();
    await must(anna, zero(file, BLOCK, 2 * BLOCK));
    await must(anna, zero(file, 3 * BLOCK, 2n ** 63n - 1n));
    const opened = await ben.create("image");
    assert.deepEqual([opened.body.readUInt32LE(48), opened.body.readUInt32LE(56)], [3 * BLOCK, 0x220]);
    assert.deepEqual(await rangesOf(ben, opened.file), [0, 1, 2, 1]);
  });

  it("setting other attributes keeps it, and it does not protect against an overwrite", async () => {
    const { anna, file } = await image();
    const basic = Buffer.alloc(40);
    basic.writeUInt32LE(0x20, 32);
    await anna.must(
      SMB2_SET_INFO,
      Buffer.concat([fixed(33, { u8_2: 1, u8_3: 4, u32_4: 40, u16_8: 96, b_16: file }), basic]),
    );
    assert.equal((await anna.create("image")).body.readUInt32LE(56), 0x220);
    assert.equal((await anna.create("image", { disposition: 5 })).status, 0);
  });

  it("a lock at another node blocks zeroing its range, and no other", async () => {
    const { anna, file, ben } = await image();
    const other = await ben.create("image");
    await ben.must(
      SMB2_LOCK,
      fixed(48, { u16_2: 1, b_8: other.file, u64_24: BLOCK, u64_32: 1, u32_40: 0x11 }),
    );
    assert.equal((await send(anna, zero(file, 0, 2 * BLOCK))).status, STATUS_FILE_LOCK_CONFLICT);
    assert.deepEqual(await rangesOf(anna, file), [0, 3]);
    await must(anna, zero(file, 0, BLOCK));
    assert.deepEqual(await rangesOf(anna, file), [1, 2]);
  });

  it("zeroing breaks a read lease at another node", async () => {
    const { world, anna, file, ben } = await image();
    const contexts = context.list(["RqLs", leaseOf(Buffer.alloc(16, 7), 1)]);
    const cached = await world.until(ben.create("image", { oplock: 0xff, contexts }));
    assert.equal(context.read(cached.body.subarray(88)).get("RqLs")?.readUInt32LE(16), 1);
    await quiet();
    assert.equal(ben.notices.length, 0);
    await world.until(must(anna, zero(file, 0, BLOCK)));
    await quiet();
    assert.deepEqual(
      ben.notices.map(({ body }) => body.readUInt32LE(28)),
      [0],
    );
  });

  it("a hole made through a persistent handle is fsynced before the response", async () => {
    const { world, anna } = await image();
    const persistent = Buffer.concat([pair(2n ** 33n, 0), Buffer.alloc(16, 9)]);
    const { file } = await anna.create("image", { contexts: context.list(["DH2Q", persistent]) });
    await must(anna, zero(file, 0, BLOCK));
    const durable = world.share.root.names?.get("image")?.durable;
    assert.deepEqual([durable?.length, durable?.[BLOCK - 1], durable?.[BLOCK]], [3 * BLOCK, 0, 120]);
  });
});
