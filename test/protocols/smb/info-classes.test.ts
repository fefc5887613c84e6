import assert from "node:assert/strict";
import { SMB2_QUERY_INFO, SMB2_WRITE } from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_BUFFER_OVERFLOW,
  STATUS_INFO_LENGTH_MISMATCH,
  STATUS_INVALID_INFO_CLASS,
  STATUS_INVALID_PARAMETER,
} from "../../../src/protocols/smb/wire/status.js";
import { fixed } from "./client.js";
import { send, setInfoRequest, uint64s } from "./requests.js";
import { client, SmbWorld } from "./world.js";

/** Of a file "a" with five bytes. The numbers are MS-FSCC's, and are not taken from the code under test. */
const CASES: readonly [name: string, infoClass: number, length: number, at: number, uint32: number][] = [
  ["FileBasicInformation", 4, 40, 32, 0x20],
  ["FileStandardInformation", 5, 24, 8, 5],
  ["FileAccessInformation", 8, 4, 0, 0x12019f],
  ["FileAllInformation", 18, 104, 48, 5],
  ["FileStreamInformation", 22, 38, 8, 5],
  ["FileCompressionInformation", 28, 16, 0, 5],
  ["FileNetworkOpenInformation", 34, 56, 40, 5],
  ["FileAttributeTagInformation", 35, 8, 0, 0x20],
];

async function queryOf(name: string) {
  const anna = await client(await new SmbWorld().server());
  const { file } = await anna.create(name);
  await anna.must(
    SMB2_WRITE,
    Buffer.concat([fixed(49, { u16_2: 112, u32_4: 5, b_16: file }), Buffer.from("hello")]),
  );
  return async (infoClass: number, outputBufferLength = 1024) => {
    const request = fixed(41, { u8_2: 1, u8_3: infoClass, u32_4: outputBufferLength, b_24: file });
    const { status, body } = await anna.one(SMB2_QUERY_INFO, request);
    return { status, data: body.subarray(8) };
  };
}

describe("SMB: information classes", () => {
  for (const [name, infoClass, length, at, value] of CASES)
    it(`${name} has its length and layout`, async () => {
      const { status, data } = await (await queryOf("a"))(infoClass);
      assert.deepEqual([status, data.length, data.readUInt32LE(at)], [0, length, value]);
    });

  it("rejects a time below -2, short input, and a temporary directory", async () => {
    const anna = await client(await new SmbWorld().server());
    const { file } = await anna.create("a");
    const setBasic = async (data: Buffer) => (await send(anna, setInfoRequest(file, 4, data))).status;
    for (const at of [0, 1, 2, 3]) {
      const times = (time: bigint) => uint64s(...[0, 1, 2, 3, 4].map((i) => (i === at ? time : 0n)));
      assert.deepEqual(
        [await setBasic(times(-3n)), await setBasic(times(-2n))],
        [STATUS_INVALID_PARAMETER, 0],
      );
    }
    assert.equal(await setBasic(uint64s(0)), STATUS_INFO_LENGTH_MISMATCH);
    assert.equal(
      (await anna.create("d", { options: 1, attributes: 0x100 })).status,
      STATUS_INVALID_PARAMETER,
    );
  });

  it("a short buffer truncates a name, but not the fixed part", async () => {
    const query = await queryOf("a longer name");
    assert.equal((await query(18, 103)).status, STATUS_INFO_LENGTH_MISMATCH);
    const { status, data } = await query(18, 104);
    assert.deepEqual([status, data.length], [STATUS_BUFFER_OVERFLOW, 104]);
    assert.equal((await query(200)).status, STATUS_INVALID_INFO_CLASS);
  });
});
