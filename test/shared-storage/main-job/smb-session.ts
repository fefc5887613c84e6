import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { type CreateContext, SMB2_OPLOCK_LEVEL_LEASE } from "../../../src/protocols/smb/wire/create.js";
import { statusName } from "../../../src/protocols/smb/wire/errors.js";
import {
  SMB2_CLOSE,
  SMB2_CREATE,
  SMB2_FLAGS_REPLAY_OPERATION,
  SMB2_LOGOFF,
  SMB2_OPLOCK_BREAK,
  SMB2_WRITE,
} from "../../../src/protocols/smb/wire/header.js";
import { SMB2_NOTIFY_BREAK_LEASE_FLAG_ACK_REQUIRED } from "../../../src/protocols/smb/wire/messages.js";
import {
  STATUS_FILE_NOT_AVAILABLE,
  STATUS_OBJECT_NAME_NOT_FOUND,
} from "../../../src/protocols/smb/wire/status.js";
import {
  type Response,
  type Asked,
  context,
  createBody,
  type CreateOptions,
  fixed,
  leaseOf,
} from "../../../src/testing/smb/talker.js";
import { PASSWORD } from "../../lab/lab.js";
import { TcpSmbClient } from "../../lab/smb.js";
import { KEEPALIVE_MS, persistently, type Route } from "./route.js";

const PERSISTENT = Buffer.from([2, 0, 0, 0]);
const READ_WRITE_HANDLE = 7;
/** What Windows repeats by itself: a create, while another client's handle awaits its reconnect. */
const TRY_LATER: ReadonlySet<number> = new Set([STATUS_FILE_NOT_AVAILABLE]);

export interface Open {
  /** As the client knows it: a rename changes it with its response. */
  name: string;
  readonly createGuid: Buffer;
  /** The context that requests its lease, if it has one. */
  readonly lease: readonly CreateContext[];
  fileId: Buffer;
  isClosing: boolean;
}

export interface OpenOptions extends Omit<CreateOptions, "contexts" | "oplock"> {
  readonly leased?: boolean;
  readonly contexts?: readonly CreateContext[];
}

export function assertSuccess(status: number, what: string): void {
  assert.ok(status === 0, `${what}: ${statusName(status)} (0x${status.toString(16)})`);
}

const withContexts = ({ lease }: Pick<Open, "lease">, ...more: CreateContext[]): CreateOptions => ({
  oplock: lease.length > 0 ? SMB2_OPLOCK_LEVEL_LEASE : 0,
  contexts: context.list(...lease, ...more),
});

/** An SMB 3.1.1 session with persistent handles, which reconnects and replays as MS-SMB2 3.2.4.4 and 3.2.7.1 have it. */
export class PersistentSession {
  private readonly guid = randomBytes(16);
  private readonly opens = new Set<Open>();
  private talker: TcpSmbClient | undefined;
  private sessionId = 0n;
  /** How many connections have served it. */
  connections = 0;

  constructor(
    private readonly route: Route,
    private readonly share = "demo",
  ) {}

  async create(name: string, { leased = false, contexts = [], ...options }: OpenOptions): Promise<Open> {
    const createGuid = randomBytes(16);
    const lease: CreateContext[] = leased ? [["RqLs", leaseOf(randomBytes(16), READ_WRITE_HANDLE)]] : [];
    const durable = Buffer.concat([Buffer.alloc(4), PERSISTENT, Buffer.alloc(8), createGuid]);
    const { status, body } = await this.ask(SMB2_CREATE, () =>
      createBody(name, { ...options, ...withContexts({ lease }, ["DH2Q", durable], ...contexts) }),
    );
    assertSuccess(status, `CREATE of ${name}`);
    const open = { name, createGuid, lease, fileId: Buffer.from(body.subarray(64, 80)), isClosing: false };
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

  async must(command: number, body: () => Buffer): Promise<Response> {
    const response = await this.ask(command, body);
    assertSuccess(response.status, `command ${command}`);
    return response;
  }

  async ask(command: number, body: () => Buffer): Promise<Response> {
    const [response] = await this.compound((isRepeat) => [
      { command, body: body(), flags: isRepeat ? SMB2_FLAGS_REPLAY_OPERATION : 0 },
    ]);
    return response as Response;
  }

  /** Sends requests in one message, and all of them again if the connection breaks. */
  compound(requests: (isRepeat: boolean) => readonly Asked[]): Promise<Response[]> {
    let isRepeat = false;
    return persistently("an SMB request", async () => {
      const talker = this.talker?.closed === false ? this.talker : await this.reconnect();
      if (talker === null) return null;
      const responses = await this.route.watching(talker.ask(...requests(isRepeat)), () =>
        talker.socket.destroy(),
      );
      if (!talker.closed) return responses.some(({ status }) => TRY_LATER.has(status)) ? null : responses;
      isRepeat = true;
      this.route.next();
      return null;
    });
  }

  async end(): Promise<void> {
    for (const open of this.opens) await this.close(open);
    await this.talker?.one(SMB2_LOGOFF, fixed(4));
    this.abandon();
  }

  /** Drops the connection without a word. */
  abandon(): void {
    this.talker?.socket.destroy();
  }

  private async reconnect(): Promise<TcpSmbClient | null> {
    const talker = await TcpSmbClient.connect(this.route.node.address, this.guid, 1_000).catch(() => null);
    talker?.socket.setKeepAlive(true, KEEPALIVE_MS);
    if (talker !== null && (await this.route.watching(this.resume(talker), () => talker.socket.destroy()))) {
      this.connections += 1;
      return (this.talker = talker);
    }
    talker?.socket.destroy();
    this.route.next();
    return null;
  }

  private async resume(talker: TcpSmbClient): Promise<boolean> {
    talker.onNotice = ({ body }) => {
      if ((body.readUInt32LE(4) & SMB2_NOTIFY_BREAK_LEASE_FLAG_ACK_REQUIRED) === 0) return;
      const lease = { b_8: body.subarray(8, 24), u32_24: body.readUInt32LE(28) };
      void talker.one(SMB2_OPLOCK_BREAK, fixed(36, lease));
    };
    if ((await talker.negotiate()).status !== 0) return false;
    if ((await talker.logon("anna", PASSWORD, this.sessionId)) !== 0) return false;
    this.sessionId = talker.sessionId;
    if ((await talker.connectTree(this.share)).status !== 0) return false;
    for (const open of this.opens) {
      const back = Buffer.concat([open.fileId, open.createGuid, PERSISTENT]);
      const { status, file } = await talker.create(open.name, withContexts(open, ["DH2C", back]));
      if (talker.closed || TRY_LATER.has(status)) return false;
      if (status === STATUS_OBJECT_NAME_NOT_FOUND && open.isClosing) this.opens.delete(open);
      else assertSuccess(status, `the handle of ${open.name} is lost`);
      if (status === 0) open.fileId = file;
    }
    return true;
  }
}
