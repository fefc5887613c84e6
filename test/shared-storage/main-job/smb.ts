import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import {
  type Command,
  SMB2_CLOSE,
  SMB2_CREATE,
  SMB2_FLAGS_REPLAY_OPERATION,
  SMB2_LOCK,
  SMB2_LOGOFF,
  SMB2_QUERY_INFO,
  SMB2_READ,
  SMB2_SET_INFO,
  SMB2_WRITE,
} from "../../../src/protocols/smb/wire/header.js";
import { statusName } from "../../../src/protocols/smb/wire/errors.js";
import {
  STATUS_FILE_NOT_AVAILABLE,
  STATUS_LOCK_NOT_GRANTED,
  STATUS_OBJECT_NAME_NOT_FOUND,
} from "../../../src/protocols/smb/wire/status.js";
import { type Answer, context, createBody, fixed } from "../../../src/testing/smb/talker.js";
import { PASSWORD } from "../../lab/lab.js";
import { TcpSmbClient } from "../../lab/smb.js";
import { COUNTER_BYTES, countText, type Files, type JobClient } from "./job.js";
import { LOCKED_BYTE } from "./library.js";
import { persistently, type Route } from "./route.js";

const PERSISTENT = Buffer.from([2, 0, 0, 0]);
/** Read, write and DELETE, which a rename needs. */
const ACCESS = 0x13019f;
const Lock = { EXCLUSIVE_OR_FAIL: 0x12, UNLOCK: 4 } as const;
const FILE_STANDARD_INFORMATION = 5;
const FILE_RENAME_INFORMATION = 10;
/** What Windows repeats by itself: a create, while another client's handle awaits its reconnect. */
const TRY_LATER: ReadonlySet<number> = new Set([STATUS_FILE_NOT_AVAILABLE]);

interface Open {
  /** As the client knows it: a rename changes it with its response. */
  name: string;
  readonly createGuid: Buffer;
  fileId: Buffer;
  isClosing: boolean;
}

function assertSuccess(status: number, what: string): void {
  assert.ok(status === 0, `${what}: ${statusName(status)} (0x${status.toString(16)})`);
}

/** An SMB 3.1.1 session with persistent handles, which reconnects and replays as MS-SMB2 3.2.4.4 and 3.2.7.1 have it. */
class PersistentSession {
  private readonly guid = randomBytes(16);
  private readonly opens = new Set<Open>();
  private talker: TcpSmbClient | undefined;
  private sessionId = 0n;

  constructor(private readonly route: Route) {}

  async create(name: string): Promise<Open> {
    const createGuid = randomBytes(16);
    const contexts = context.list([
      "DH2Q",
      Buffer.concat([Buffer.alloc(4), PERSISTENT, Buffer.alloc(8), createGuid]),
    ]);
    const { body } = await this.must(SMB2_CREATE, () => createBody(name, { access: ACCESS, contexts }));
    const open = { name, createGuid, fileId: Buffer.from(body.subarray(64, 80)), isClosing: false };
    this.opens.add(open);
    return open;
  }

  async write(open: Open, offset: number, data: Buffer): Promise<void> {
    const head = () => fixed(49, { u16_2: 112, u32_4: data.length, u64_8: offset, b_16: open.fileId });
    await this.must(SMB2_WRITE, () => Buffer.concat([head(), data]));
  }

  async close(open: Open): Promise<void> {
    open.isClosing = true;
    const { status } = await this.ask(SMB2_CLOSE, () => fixed(24, { b_8: open.fileId }));
    // A close whose response was lost has closed it.
    assert.ok(status === 0 || !this.opens.has(open), `CLOSE: 0x${status.toString(16)}`);
    this.opens.delete(open);
  }

  async must(command: Command, body: () => Buffer): Promise<Answer> {
    const answer = await this.ask(command, body);
    assertSuccess(answer.status, `command ${command}`);
    return answer;
  }

  ask(command: Command, body: () => Buffer): Promise<Answer> {
    let flags = 0;
    return persistently(`SMB command ${command}`, async () => {
      const talker = this.talker?.closed === false ? this.talker : await this.reconnect();
      if (talker === null) return null;
      const answer = await this.route.watching(talker.one(command, body(), { flags }), () =>
        talker.socket.destroy(),
      );
      if (!talker.closed) return TRY_LATER.has(answer.status) ? null : answer;
      flags = SMB2_FLAGS_REPLAY_OPERATION;
      this.route.next();
      return null;
    });
  }

  async end(): Promise<void> {
    for (const open of this.opens) await this.close(open);
    await this.talker?.one(SMB2_LOGOFF, fixed(4));
    this.talker?.socket.destroy();
  }

  private async reconnect(): Promise<TcpSmbClient | null> {
    const talker = await TcpSmbClient.connect(this.route.node.address, this.guid, 1_000).catch(() => null);
    if (talker !== null && (await this.route.watching(this.resume(talker), () => talker.socket.destroy())))
      return (this.talker = talker);
    talker?.socket.destroy();
    this.route.next();
    return null;
  }

  private async resume(talker: TcpSmbClient): Promise<boolean> {
    if ((await talker.negotiate()).status !== 0) return false;
    if ((await talker.logon("anna", PASSWORD, this.sessionId)) !== 0) return false;
    this.sessionId = talker.sessionId;
    if ((await talker.connectTree()).status !== 0) return false;
    for (const open of this.opens) {
      const contexts = context.list(["DH2C", Buffer.concat([open.fileId, open.createGuid, PERSISTENT])]);
      const { status, file } = await talker.create(open.name, { contexts });
      if (talker.closed || TRY_LATER.has(status)) return false;
      if (status === STATUS_OBJECT_NAME_NOT_FOUND && open.isClosing) this.opens.delete(open);
      else assertSuccess(status, `the handle of ${open.name} is lost`);
      if (status === 0) open.fileId = file;
    }
    return true;
  }
}

/** An SMB client that begins at the route's first node. */
export async function smbClient(route: Route, files: Files): Promise<JobClient> {
  const session = new PersistentSession(route);
  const nameOf = (path: string) => path.replaceAll("/", "\\");
  const own = await session.create(nameOf(files.own));
  const shared = await session.create(nameOf(files.counters.range));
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
      const open = await session.create(nameOf(files.temporary));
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
