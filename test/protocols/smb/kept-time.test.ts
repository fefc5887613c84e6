import assert from "node:assert/strict";
import {
  SMB2_CLOSE,
  SMB2_IOCTL,
  SMB2_QUERY_INFO,
  SMB2_SET_INFO,
  SMB2_WRITE,
} from "../../../src/protocols/smb/wire/header.js";
import { utf16 } from "../../../src/protocols/smb/wire/layout.js";
import { STATUS_ACCESS_DENIED } from "../../../src/protocols/smb/wire/status.js";
import { quiet } from "../../filenode/world.js";
import { context, type CreateOptions, fixed, leaseOf, type SmbClient } from "./client.js";
import { client, SmbWorld } from "./world.js";

const TIME = 126_000_000_123_456_789n;
const OTHER = 127_000_000_000_000_001n;
const FREEZE = -1n;
const THAW = -2n;
const ALL_ACCESS = 0x1f01ff;

async function open(who: SmbClient, options: CreateOptions = {}) {
  const { file, status } = await who.create("book", options);
  assert.equal(status, 0);
  const set = async (infoClass: number, data: Buffer) => {
    const head = fixed(33, { u8_2: 1, u8_3: infoClass, u32_4: data.length, u16_8: 96, b_16: file });
    return (await who.one(SMB2_SET_INFO, Buffer.concat([head, data]))).status;
  };
  return {
    file,
    set,
    setTime: (time: bigint) => set(4, fixed(40, { u64_0: 0, u64_16: BigInt.asUintN(64, time) })),
    cut: () => set(20, fixed(8, { u64_0: 2 })),
    write: () =>
      who.must(
        SMB2_WRITE,
        Buffer.concat([fixed(49, { u16_2: 112, u32_4: 4, b_16: file }), Buffer.from("text")]),
      ),
    copy() {
      const input = fixed(56, { b_0: file, u32_24: 1, u64_40: 10, u32_48: 2 });
      const head = fixed(57, { u32_4: 0x1440f2, b_8: file, u32_24: 120, u32_28: 56, u32_44: 12, u32_48: 1 });
      return who.must(SMB2_IOCTL, Buffer.concat([head, input]));
    },
    close: () => who.must(SMB2_CLOSE, fixed(24, { b_8: file })),
    async time() {
      const { body } = await who.must(
        SMB2_QUERY_INFO,
        fixed(41, { u8_2: 1, u8_3: 4, u32_4: 40, b_24: file }),
      );
      return body.readBigUInt64LE(8 + 16);
    },
  };
}

/** One file, open at two nodes. */
async function scene(options: CreateOptions = {}) {
  const world = new SmbWorld();
  const server = await world.server();
  const anna = await client(server);
  const ben = await client(await world.server("n2"), "ben", 2);
  const theirs = await open(ben, { access: ALL_ACCESS });
  return { server, anna, ben, theirs, mine: await open(anna, options) };
}

describe("SMB: a write time that a handle has set", () => {
  it("outlasts its writes, a new end, a copy at the server and its close", async () => {
    const { mine, theirs } = await scene();
    await mine.setTime(TIME);
    for (const change of ["write", "cut", "copy", "close"] as const) {
      await mine[change]();
      assert.equal(await theirs.time(), TIME, change);
    }
  });

  it("outlasts writes that overlap each other, a new time and the close", async () => {
    const { mine, theirs } = await scene();
    await mine.setTime(TIME);
    await Promise.all([mine.write(), mine.setTime(OTHER), mine.write()]);
    await Promise.all([mine.write(), mine.write(), mine.close()]);
    assert.equal(await theirs.time(), OTHER);
  });

  it("is frozen by -1, left so by 0 and thawed by -2", async () => {
    const { mine, theirs } = await scene();
    await theirs.setTime(TIME);
    for (const word of [FREEZE, 0n, THAW]) {
      await mine.setTime(word);
      assert.equal(await mine.time(), TIME);
      await mine.write();
    }
    assert.notEqual(await mine.time(), TIME);
  });

  it("is not frozen without the right to set it", async () => {
    const { mine } = await scene({ access: 3 });
    assert.equal(await mine.setTime(FREEZE), STATUS_ACCESS_DENIED);
  });

  it("gives way to what other handles do", async () => {
    const { mine, theirs } = await scene();
    await mine.setTime(TIME);
    await mine.write();
    await theirs.write();
    assert.notEqual(await mine.time(), TIME);
    await theirs.setTime(OTHER);
    await mine.write();
    assert.equal(await mine.time(), OTHER);
  });

  for (const what of ["rename", "overwrite"])
    it(`lets cached writes out while another client's ${what} waits for the lease`, async () => {
      const { anna, ben, mine, theirs } = await scene();
      await mine.close();
      if (what === "overwrite") await theirs.close();
      const contexts = context.list(["RqLs", leaseOf(Buffer.alloc(16, 3), 7)]);
      const caching = await open(anna, { oplock: 0xff, contexts });
      await caching.setTime(TIME);
      const waiting =
        what === "rename"
          ? theirs.set(10, Buffer.concat([fixed(20, { u64_0: 0, u32_16: 6 }), utf16("new")]))
          : ben.create("book", { disposition: 5 }).then(({ status }) => status);
      await quiet();
      assert.equal(anna.notices.length, 1);
      await caching.write();
      assert.equal(await caching.time(), TIME);
      await caching.close();
      assert.equal(await waiting, 0);
    });

  it("outlasts a broken connection", async () => {
    const guid = Buffer.alloc(16, 5);
    const persistent = fixed(32, { u32_0: 60_000, u32_4: 2, b_16: guid });
    const { server, anna, mine } = await scene({ contexts: context.list(["DH2Q", persistent]) });
    await mine.setTime(TIME);
    anna.connection.end();
    await quiet();
    const contexts = context.list(["DH2C", fixed(36, { b_0: mine.file, b_16: guid, u32_32: 2 })]);
    const again = await open(await client(server), { contexts });
    await again.write();
    assert.equal(await again.time(), TIME);
  });
});
