import assert from "node:assert/strict";
import { existsSync, readFileSync, statSync } from "node:fs";
import {
  STATUS_ACCESS_DENIED,
  STATUS_DISK_FULL,
  STATUS_INVALID_PARAMETER,
} from "../../../src/protocols/smb/wire/status.js";
import { limits } from "../../../src/wire/limits.js";
import { useDiskShare } from "../../filenode/disk-share.js";
import { context } from "./client.js";
import {
  ioctlRequest,
  must,
  queryInfoRequest,
  send,
  setInfoRequest,
  uint32s,
  uint64s,
  writeRequest,
} from "./requests.js";
import { client, smbServer } from "./world.js";

const [BLOCK, MIB, TOO_MUCH] = [4096, 2 ** 20, 2 ** 52];
const [STANDARD, ALLOCATION, END_OF_FILE, VALID_DATA_LENGTH] = [5, 19, 20, 39];
const trim = (file: Buffer, ranges: readonly (number | bigint)[], key = 0) =>
  ioctlRequest(0x98208, file, Buffer.concat([uint32s(key, ranges.length / 2), uint64s(...ranges)]));

describe("SMB: space on a real file system", () => {
  const share = useDiskShare({});
  /** In whole MiB: the storage may add a block of its own. */
  const takenMib = (name: string) => Math.floor((statSync(share.at(name)).blocks * 512) / MIB);

  async function start() {
    const { world, n1 } = await share.start();
    const anna = await client(smbServer({ name: "n1", runtime: world.time.runtime(77), node: n1.node }, 0));
    const { file } = await anna.create("disk");
    const set = async (infoClass: number, value: number, on = file) =>
      (await send(anna, setInfoRequest(on, infoClass, uint64s(value)))).status;
    return { anna, file, set };
  }

  it("an allocation is reserved and reported, and leaves the length", async () => {
    const { anna, file, set } = await start();
    assert.equal(await set(ALLOCATION, MIB), 0);
    const { body } = await must(anna, queryInfoRequest(file, STANDARD));
    assert.deepEqual([takenMib("disk"), body.readUInt32LE(8) >>> 20, body.readUInt32LE(16)], [1, 1, 0]);
    assert.equal(await set(ALLOCATION, TOO_MUCH), STATUS_DISK_FULL);
    assert.equal(
      await set(ALLOCATION, 2 * MIB, (await anna.create("disk", { access: 0x120189 })).file),
      STATUS_ACCESS_DENIED,
    );
    assert.equal(takenMib("disk"), 1);
  });

  it("a create reserves its allocation, or makes no file", async () => {
    const { anna } = await start();
    const create = (name: string, size: number) =>
      anna.create(name, { contexts: context.list(["AlSi", uint64s(size)]) });
    assert.deepEqual([(await create("new", MIB)).body.readUInt32LE(40) >>> 20, takenMib("new")], [1, 1]);
    assert.deepEqual(
      [(await create("huge", TOO_MUCH)).status, existsSync(share.at("huge"))],
      [STATUS_DISK_FULL, false],
    );
    assert.deepEqual([(await create("disk", TOO_MUCH)).status, takenMib("disk")], [0, 0]);
  });

  it("the valid data length gets space, up to the end of the file", async () => {
    const { set } = await start();
    await set(END_OF_FILE, MIB);
    assert.deepEqual(
      [await set(VALID_DATA_LENGTH, MIB + 1), takenMib("disk")],
      [STATUS_INVALID_PARAMETER, 0],
    );
    assert.deepEqual([await set(VALID_DATA_LENGTH, MIB), takenMib("disk")], [0, 1]);
  });

  it("a trim frees the whole clusters of its ranges", async () => {
    const { anna, file, set } = await start();
    await must(anna, writeRequest(file, "x".repeat(4 * BLOCK)));
    await set(END_OF_FILE, MIB);
    await set(VALID_DATA_LENGTH, MIB);
    const { body } = await must(
      anna,
      trim(file, [1, 3 * BLOCK - 2, 4 * BLOCK, 2n ** 64n - 1n, 2n ** 64n - 1n, 9]),
    );
    const content = readFileSync(share.at("disk"));
    assert.deepEqual(
      [BLOCK - 1, BLOCK, 2 * BLOCK - 1, 2 * BLOCK].map((at) => content[at]),
      [120, 0, 0, 120],
    );
    assert.deepEqual([body.readUInt32LE(48), content.length, takenMib("disk")], [3, MIB, 0]);
  });

  it("a trim has no key, and a limited number of ranges", async () => {
    const { anna, file } = await start();
    const many = (count: number) => ({ ...trim(file, new Array<number>(2 * count).fill(0)), charge: 2 });
    for (const asked of [trim(file, [0, 1], 1), many(0), many(limits.smbTrimRangesMax + 1)])
      assert.equal((await anna.ask(asked))[0]?.status, STATUS_INVALID_PARAMETER);
    assert.equal((await anna.ask(many(limits.smbTrimRangesMax)))[0]?.status, 0);
  });
});
