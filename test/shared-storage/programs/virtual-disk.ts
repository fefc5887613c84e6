import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { FILE_SHARE_READ, SMB2_CREATE_APP_INSTANCE_ID } from "../../../src/protocols/smb/wire/create.js";
import { FSCTL_LMR_REQUEST_RESILIENCY } from "../../../src/protocols/smb/wire/fsctl.js";
import { fixed } from "../../../src/testing/smb/talker.js";
import { ioctlRequest, writeRequest, uint64s } from "../../protocols/smb/requests.js";
import type { PersistentSession } from "../main-job/smb-session.js";
import { on, type Program, read, setInfo, type Setting, UNBUFFERED_WRITE_THROUGH, upTo } from "./program.js";

const FSCTL_FILE_LEVEL_TRIM = 0x00098208;
const BLOCK = 65_536;
const BLOCKS = 8;
const RESILIENT_MS = 120_000;

/** A hypervisor with a virtual disk, as MS-HVRS has it. At the end its machine starts at another host. */
export async function virtualDisk({ session, directory, otherHost }: Setting): Promise<Program> {
  const instance = fixed(20, { b_4: randomBytes(16) });
  const attach = async (host: PersistentSession) => {
    const open = await host.create(`${directory}\\disk.vhdx`, {
      options: UNBUFFERED_WRITE_THROUGH,
      sharing: FILE_SHARE_READ,
      contexts: [[SMB2_CREATE_APP_INSTANCE_ID, instance]],
    });
    await on(host, open, (file) => ioctlRequest(FSCTL_LMR_REQUEST_RESILIENCY, file, uint64s(RESILIENT_MS)));
    return open;
  };
  const disk = await attach(session);
  await setInfo(session, disk, "FileEndOfFileInformation", uint64s(BLOCKS * BLOCK));
  /** What each block was last filled with. A trimmed one may also read as zeros. */
  const blocks = upTo(BLOCKS).map(() => ({ byte: 0, isTrimmed: false }));
  const write = async (index: number, byte: number) => {
    await session.write(disk, index * BLOCK, Buffer.alloc(BLOCK, byte));
    blocks[index] = { byte, isTrimmed: false };
  };
  const check = async (host: PersistentSession, open: typeof disk, index: number) => {
    const { byte, isTrimmed } = blocks[index] ?? assert.fail();
    const data = await read(host, open, index * BLOCK, BLOCK);
    const allowed = isTrimmed ? [byte, 0] : [byte];
    assert.ok(
      allowed.some((each) => data.equals(Buffer.alloc(BLOCK, each))),
      `block ${index}`,
    );
  };
  return {
    async round(number) {
      await check(session, disk, (number + BLOCKS - 1) % BLOCKS);
      await write(number % BLOCKS, 1 + (number % 255));
      const trimmed = (number + BLOCKS / 2) % BLOCKS;
      // Key 0 and NumRanges 1, then the range.
      const ranges = uint64s(1n << 32n, trimmed * BLOCK, BLOCK);
      await on(session, disk, (file) => ioctlRequest(FSCTL_FILE_LEVEL_TRIM, file, ranges));
      blocks[trimmed] = { byte: blocks[trimmed]?.byte ?? 0, isTrimmed: true };
    },
    async writeThrough() {
      await write(0, 0xff);
      return disk.name;
    },
    async verify() {
      // The first host still has the disk open. The instance id closes that handle.
      const host = otherHost();
      const moved = await attach(host);
      const late = writeRequest(disk.fileId, "late");
      assert.notEqual((await session.ask(late.command, () => late.body)).status, 0);
      for (const index of upTo(BLOCKS)) await check(host, moved, index);
      await host.write(moved, 0, Buffer.alloc(BLOCK));
    },
  };
}
