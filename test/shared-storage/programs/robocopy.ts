import assert from "node:assert/strict";
import { decodeDescriptor, encodeDescriptor } from "../../../src/acl/descriptor.js";
import {
  ACCESS_SYSTEM_SECURITY,
  FILE_ALL_ACCESS,
  FILE_CREATE,
  FILE_GENERIC_READ,
  FILE_OPEN,
} from "../../../src/protocols/smb/wire/create.js";
import { windowsTime } from "../../../src/protocols/smb/wire/times.js";
import { encodeSid, WellKnownSid } from "../../../src/wire/sid.js";
import { fixed } from "../../../src/testing/smb/talker.js";
import { queryInfoRequest, setInfoRequest, uint64s } from "../../protocols/smb/requests.js";
import {
  namesOf,
  on,
  type Program,
  queryInfo,
  read,
  setInfo,
  type Setting,
  upTo,
  writtenAt,
} from "./program.js";

/** FILE_OPEN_FOR_BACKUP_INTENT, FILE_NON_DIRECTORY_FILE and FILE_SEQUENTIAL_ONLY. */
const OPTIONS = 0x4044;
/** Owner, group, DACL and SACL. */
const WHOLE_DESCRIPTOR = 0xf;
const SACL_PRESENT = 0x10;
const SACL_OFFSET_AT = 12;
const OWNER = "S-1-5-21-1-2-3-1104";
const DACL = [{ allow: true, flags: 0, mask: FILE_ALL_ACCESS, sid: OWNER }];

/** MS-DTYP 2.4.5, with one SYSTEM_AUDIT_ACE for the failed accesses of everybody. */
function auditList(): Buffer {
  const sid = encodeSid(WellKnownSid.EVERYONE);
  const ace = fixed(8, { u8_0: 2, u8_1: 0x80, u16_2: 8 + sid.length, u32_4: FILE_ALL_ACCESS });
  return Buffer.concat([fixed(8, { u16_0: 2, u16_2: 16 + sid.length, u16_4: 1 }), ace, sid]);
}

function descriptor(): Buffer {
  const head = encodeDescriptor({ control: 0, owner: OWNER, group: OWNER, dacl: DACL });
  head.writeUInt16LE(head.readUInt16LE(2) | SACL_PRESENT, 2);
  head.writeUInt32LE(head.length, SACL_OFFSET_AT);
  return Buffer.concat([head, auditList()]);
}

const nameOf = (number: number) => `file-${number}`;
const contentOf = (number: number) => Buffer.alloc(5_000, `${number} `);
const timeOf = (number: number) => windowsTime(Date.UTC(2020, 0, 1 + number));

/** `robocopy /COPYALL` by an administrator: data, times, owner, ACL and audit list of each file. */
export function robocopy({ session, directory }: Setting): Program {
  return {
    async round(number) {
      const access = FILE_ALL_ACCESS | ACCESS_SYSTEM_SECURITY;
      const open = await session.create(`${directory}\\${nameOf(number)}`, {
        access,
        options: OPTIONS,
        sharing: 0,
        disposition: FILE_CREATE,
        leased: true,
      });
      await setInfo(session, open, "FileEndOfFileInformation", uint64s(contentOf(number).length));
      await session.write(open, 0, contentOf(number));
      await setInfo(session, open, "FileBasicInformation", writtenAt(timeOf(number)));
      await on(session, open, (file) => setInfoRequest(file, 0, descriptor(), WHOLE_DESCRIPTOR));
      await session.close(open);
    },
    async verify(rounds, reader) {
      assert.deepEqual(await namesOf(reader, directory), upTo(rounds).map(nameOf).sort());
      for (const number of upTo(rounds)) {
        const access = FILE_GENERIC_READ | ACCESS_SYSTEM_SECURITY;
        const open = await reader.create(`${directory}\\${nameOf(number)}`, {
          access,
          options: OPTIONS,
          disposition: FILE_OPEN,
        });
        assert.deepEqual(await read(reader, open, 0, 8_192), contentOf(number));
        assert.equal(
          (await queryInfo(reader, open, "FileBasicInformation")).readBigUInt64LE(16),
          timeOf(number),
        );
        const stored = (
          await on(reader, open, (file) => queryInfoRequest(file, 0, WHOLE_DESCRIPTOR))
        ).subarray(8);
        const { owner, dacl } = decodeDescriptor(stored);
        assert.deepEqual({ owner, dacl }, { owner: OWNER, dacl: DACL });
        const at = stored.readUInt32LE(SACL_OFFSET_AT);
        assert.deepEqual(stored.subarray(at, at + auditList().length), auditList());
        await reader.close(open);
      }
    },
  };
}
