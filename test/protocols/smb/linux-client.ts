import assert from "node:assert/strict";
import type { SmbServer } from "../../../src/protocols/smb/model.js";
import {
  SMB2_CLOSE,
  SMB2_CREATE,
  SMB2_FLAGS_RELATED_OPERATIONS,
  SMB2_FLAGS_REPLAY_OPERATION,
  SMB2_LOCK,
  SMB2_OPLOCK_BREAK,
  SMB2_READ,
  SMB2_SET_INFO,
  SMB2_WRITE,
} from "../../../src/protocols/smb/wire/header.js";
import { utf16 } from "../../../src/protocols/smb/wire/layout.js";
import { quiet } from "../../filenode/world.js";
import { type Response, type Asked, context, createBody, fixed, leaseOf, SmbClient } from "./client.js";
import type { SmbWorld } from "./world.js";

export const Disposition = { OPEN: 1, CREATE: 2, OPEN_IF: 3 } as const;
const DELETE = 0x10000;
const DIRECTORY = 1;
export const DELETE_ON_CLOSE = 0x1000;
const LEASE = 0xff;
const PERSISTENT = 2;
const RWH = 7;
const RELATED = Buffer.alloc(16, 0xff);

/** What the client remembers of an open file. */
export interface File {
  id: Buffer;
  readonly name: string;
  readonly guid: Buffer;
  readonly key: Buffer;
}

const setInfo = (file: Buffer, infoClass: number, data: Buffer): Asked => ({
  command: SMB2_SET_INFO,
  body: Buffer.concat([
    fixed(33, { u8_2: 1, u8_3: infoClass, u32_4: data.length, u16_8: 96, b_16: file }),
    data,
  ]),
});

function naming(to: string, replace: boolean): Buffer {
  const head = Buffer.alloc(20);
  head.writeUInt8(replace ? 1 : 0);
  head.writeUInt32LE(2 * to.length, 16);
  return Buffer.concat([head, utf16(to)]);
}

function compound(create: Buffer, ...then: Asked[]): Asked[] {
  const related = [...then, requests.close(RELATED)].map((asked) => ({
    ...asked,
    flags: SMB2_FLAGS_RELATED_OPERATIONS,
  }));
  return [{ command: SMB2_CREATE, body: create }, ...related];
}

const existing = (name: string, access: number, options = 0) =>
  createBody(name, { access, options, disposition: Disposition.OPEN });

/** The requests that Linux sends for system calls. */
export const requests = {
  mkdir: (name: string) =>
    compound(createBody(name, { access: 0x100, disposition: Disposition.CREATE, options: DIRECTORY })),
  unlink: (name: string) => compound(existing(name, DELETE, DELETE_ON_CLOSE)),
  rmdir: (name: string) => compound(existing(name, DELETE, DIRECTORY), setInfo(RELATED, 13, Buffer.of(1))),
  rename: (from: string, to: string) => compound(existing(from, DELETE), requests.renameOpen(RELATED, to)),
  link: (from: string, to: string) => compound(existing(from, 0x80), setInfo(RELATED, 11, naming(to, false))),
  renameOpen: (file: Buffer, to: string) => setInfo(file, 10, naming(to, true)),
  truncate: (file: Buffer, size: number) => setInfo(file, 20, Buffer.of(size, 0, 0, 0, 0, 0, 0, 0)),
  close: (file: Buffer): Asked => ({ command: SMB2_CLOSE, body: fixed(24, { b_8: file }) }),
  read: (file: Buffer): Asked => ({ command: SMB2_READ, body: fixed(49, { u32_4: 100, b_16: file }) }),
  write: (file: Buffer, text: string): Asked => ({
    command: SMB2_WRITE,
    body: Buffer.concat([fixed(49, { u16_2: 112, u32_4: text.length, b_16: file }), Buffer.from(text)]),
  }),
  lock: (file: Buffer, flags = 0x12): Asked => ({
    command: SMB2_LOCK,
    body: fixed(48, { u16_2: 1, b_8: file, u64_32: 10, u32_40: flags }),
  }),
  unlock: (file: Buffer) => requests.lock(file, 4),
};

export const replayed = (asked: readonly Asked[]): Asked[] =>
  asked.map((one) => ({ ...one, flags: (one.flags ?? 0) | SMB2_FLAGS_REPLAY_OPERATION }));

/** The first status that is no success, in hex. */
export const outcome = (responses: readonly Response[]): string =>
  (responses.find(({ status }) => status !== 0)?.status ?? 0).toString(16);

/** Behaves as fs/smb/client of Linux 6.12 does: persistent handles with leases, no timeout of its own, one address. */
export class LinuxClient {
  smb!: SmbClient;
  /** False: as on a share that is not continuously available. */
  persistent = true;
  private drawn = 0;

  constructor(
    private readonly world: SmbWorld,
    private readonly number: number,
    private readonly user = "anna",
  ) {}

  /** Connects, and names its previous session. */
  async connect(server: SmbServer): Promise<this> {
    const previous = (this.smb as SmbClient | undefined)?.sessionId ?? 0n;
    const smb = new SmbClient(server, Buffer.alloc(16, this.number));
    this.smb = smb;
    await smb.negotiate();
    assert.equal((await this.timed(smb.logon(this.user, undefined, previous))).value, 0);
    await smb.connectTree();
    return this;
  }

  /** Lets time pass until something is answered. */
  async timed<T>(running: Promise<T>, withinMs = 10_000): Promise<{ value: T; ms: number }> {
    const ended = running.then((value) => ({ value }));
    for (let ms = 0; ms <= withinMs; ms += 250) {
      const done = await Promise.race([ended, quiet()]);
      if (done) return { ...done, ms };
      this.world.time.advance(250);
      this.world.coordinator.advance(250);
    }
    throw new Error(`no answer within ${withinMs} ms`);
  }

  async send(...asked: readonly Asked[]): Promise<string> {
    return outcome((await this.timed(this.smb.ask(...asked))).value);
  }

  /** A new file has a lease key of its own; a known one has that of its inode. */
  file(name: string, key = this.draw()): File {
    return { id: Buffer.alloc(0), name, guid: this.draw(), key };
  }

  create({ name, guid, key }: File, disposition: number = Disposition.OPEN_IF, options = 0): Asked {
    const durable = Buffer.concat([Buffer.of(0, 0, 0, 0, this.flags, 0, 0, 0), Buffer.alloc(8), guid]);
    const contexts = context.list(["RqLs", leaseOf(key, RWH)], ["DH2Q", durable]);
    const body = createBody(name, { access: 0x13019f, disposition, options, oplock: LEASE, contexts });
    return { command: SMB2_CREATE, body };
  }

  async open(name: string, key?: Buffer): Promise<File> {
    const file = this.file(name, key);
    const { value } = await this.timed(this.smb.ask(this.create(file)));
    assert.equal(outcome(value), "0");
    file.id = Buffer.from(value[0]?.body.subarray(64, 80) ?? []);
    return file;
  }

  reconnect(file: File, name = file.name): Asked {
    const back = Buffer.concat([file.id, file.guid, Buffer.of(this.flags, 0, 0, 0)]);
    const contexts = context.list(["RqLs", leaseOf(file.key, RWH)], ["DH2C", back]);
    return { command: SMB2_CREATE, body: createBody(name, { oplock: LEASE, contexts }) };
  }

  /** Answers the status in hex. */
  async reclaim(file: File, name = file.name): Promise<string> {
    const { value } = await this.timed(this.smb.ask(this.reconnect(file, name)));
    if (outcome(value) === "0") file.id = Buffer.from(value[0]?.body.subarray(64, 80) ?? []);
    return outcome(value);
  }

  /** From now on it acknowledges each lease break of this connection. */
  acknowledges(): void {
    const { smb } = this;
    smb.onNotice = ({ body }) =>
      void smb.one(
        SMB2_OPLOCK_BREAK,
        fixed(36, { b_8: body.subarray(8, 24), u32_24: body.readUInt32LE(28) }),
      );
  }

  private get flags(): number {
    return this.persistent ? PERSISTENT : 0;
  }

  private draw(): Buffer {
    return Buffer.alloc(16, this.number).fill(++this.drawn, 0, 4);
  }
}
