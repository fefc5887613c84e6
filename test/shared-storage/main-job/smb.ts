import {
  SMB2_LOCK,
  SMB2_QUERY_INFO,
  SMB2_READ,
  SMB2_SET_INFO,
} from "../../../src/protocols/smb/wire/header.js";
import { STATUS_LOCK_NOT_GRANTED } from "../../../src/protocols/smb/wire/status.js";
import { fixed } from "../../../src/testing/smb/talker.js";
import { COUNTER_BYTES, countText, type Files, type JobClient } from "./job.js";
import { LOCKED_BYTE } from "./library.js";
import { persistently, type Route } from "./route.js";
import { assertSuccess, PersistentSession } from "./smb-session.js";

/** Read, write and DELETE, which a rename needs. */
const ACCESS = 0x13019f;
const Lock = { EXCLUSIVE_OR_FAIL: 0x12, UNLOCK: 4 } as const;
const FILE_STANDARD_INFORMATION = 5;
const FILE_RENAME_INFORMATION = 10;

/** An SMB client that begins at the route's first node. */
export async function smbClient(route: Route, files: Files): Promise<JobClient> {
  const session = new PersistentSession(route);
  const nameOf = (path: string) => path.replaceAll("/", "\\");
  const own = await session.create(nameOf(files.own), { access: ACCESS });
  const shared = await session.create(nameOf(files.counters.range), { access: ACCESS });
  let locks = 0;
  const lock = (flags: number) => {
    // MS-SMB2 3.2.4.19: the lock sequence, by which a replay is known.
    const sequence = 0x10 | (++locks & 0xf);
    const body = () =>
      fixed(48, {
        u16_2: 1,
        u32_4: sequence,
        b_8: shared.fileId,
        u64_24: LOCKED_BYTE,
        u64_32: 1,
        u32_40: flags,
      });
    return session.ask(SMB2_LOCK, body);
  };
  return {
    counters: ["range"],
    write: (offset, data) => session.write(own, offset, data),
    async save(content) {
      const open = await session.create(nameOf(files.temporary), { access: ACCESS });
      await session.write(open, 0, content);
      const target = Buffer.from(nameOf(files.document), "utf16le");
      const rename = Buffer.concat([Buffer.alloc(20), target]);
      rename.writeUInt8(1);
      rename.writeUInt32LE(target.length, 16);
      const head = () =>
        fixed(33, {
          u8_2: 1,
          u8_3: FILE_RENAME_INFORMATION,
          u32_4: rename.length,
          u16_8: 96,
          b_16: open.fileId,
        });
      await session.must(SMB2_SET_INFO, () => Buffer.concat([head(), rename]));
      open.name = nameOf(files.document);
      await session.close(open);
    },
    async lock() {
      await persistently("LOCK", async () => {
        const { status } = await lock(Lock.EXCLUSIVE_OR_FAIL);
        if (status === STATUS_LOCK_NOT_GRANTED) return null;
        assertSuccess(status, "LOCK");
        return status;
      });
      return {
        async count() {
          const { body } = await session.must(SMB2_READ, () =>
            fixed(49, { u32_4: COUNTER_BYTES, b_16: shared.fileId }),
          );
          return Number(body.subarray(16).toString());
        },
        // SMB has no append: clients ask for the end of the file, and write there.
        async advance(count, line) {
          const query = () =>
            fixed(41, { u8_2: 1, u8_3: FILE_STANDARD_INFORMATION, u32_4: 24, b_24: shared.fileId });
          const { body } = await session.must(SMB2_QUERY_INFO, query);
          await session.write(shared, Number(body.readBigUInt64LE(16)), Buffer.from(line));
          await session.write(shared, 0, countText(count));
        },
        unlock: async () => assertSuccess((await lock(Lock.UNLOCK)).status, "unlock"),
      };
    },
    close: () => session.end(),
  };
}
