import assert from "node:assert/strict";
import { SMB2_LOCK } from "../../../src/protocols/smb/wire/header.js";
import {
  SMB2_LOCKFLAG_EXCLUSIVE_LOCK,
  SMB2_LOCKFLAG_UNLOCK,
} from "../../../src/protocols/smb/wire/messages.js";
import { fixed } from "../../../src/testing/smb/talker.js";
import { uint64s } from "../../protocols/smb/requests.js";
import type { PersistentSession } from "../main-job/smb-session.js";
import {
  contentOf,
  type Program,
  read,
  setInfo,
  type Setting,
  UNBUFFERED_WRITE_THROUGH,
  upTo,
} from "./program.js";

const PAGE = 8_192;
const SECTOR = 512;
const DATA_BYTES = 8 * PAGE;

/** One of the processes that use the database. */
async function engine(session: PersistentSession, directory: string) {
  const open = (name: string) =>
    session.create(`${directory}\\${name}`, { options: UNBUFFERED_WRITE_THROUGH });
  const [data, log] = [await open("data.mdf"), await open("log.ldf")];
  let locks = 0;
  const lock = (flags: number) => {
    // MS-SMB2 3.2.4.19: the lock sequence, by which a replay is known.
    const sequence = 0x10 | (++locks & 0xf);
    return session.must(SMB2_LOCK, () =>
      fixed(48, { u16_2: 1, u32_4: sequence, b_8: data.fileId, u64_32: PAGE, u32_40: flags }),
    );
  };
  return {
    data,
    /** The first page counts the transactions, and so says where the log ends. */
    async commit(record: string): Promise<void> {
      await lock(SMB2_LOCKFLAG_EXCLUSIVE_LOCK);
      const page = await read(session, data, 0, PAGE);
      const count = page.readUInt32LE();
      await session.write(log, count * SECTOR, Buffer.from(record.padEnd(SECTOR)));
      page.writeUInt32LE(count + 1);
      await session.write(data, 0, page);
      await lock(SMB2_LOCKFLAG_UNLOCK);
    },
  };
}

/** Two hosts commit to one database, under a byte-range lock and without a flush. A lock held twice loses a transaction. */
export async function database({ session, directory, otherHost }: Setting): Promise<Program> {
  const first = await engine(session, directory);
  await setInfo(session, first.data, "FileAllocationInformation", uint64s(DATA_BYTES));
  await setInfo(session, first.data, "FileEndOfFileInformation", uint64s(DATA_BYTES));
  await setInfo(session, first.data, "FileValidDataLengthInformation", uint64s(DATA_BYTES));
  const second = await engine(otherHost(), directory);
  return {
    async round(number) {
      await Promise.all([first.commit(`first ${number}`), second.commit(`second ${number}`)]);
    },
    async writeThrough() {
      await session.write(first.data, PAGE, Buffer.alloc(PAGE, 1));
      return first.data.name;
    },
    async verify(rounds, reader) {
      const data = await contentOf(reader, first.data.name);
      assert.deepEqual([data.length, data.readUInt32LE()], [DATA_BYTES, 2 * rounds]);
      const log = await contentOf(reader, `${directory}\\log.ldf`);
      const records = upTo(log.length / SECTOR).map((i) =>
        log.toString("latin1", i * SECTOR, (i + 1) * SECTOR).trim(),
      );
      assert.deepEqual(
        records.sort(),
        upTo(rounds)
          .flatMap((i) => [`first ${i}`, `second ${i}`])
          .sort(),
      );
    },
  };
}
