import { frameOf, Framer } from "../../../src/protocols/smb/wire/frames.js";
import {
  type Command,
  SMB2_CLOSE,
  SMB2_CREATE,
  SMB2_FLAGS_REPLAY_OPERATION,
  SMB2_LOCK,
  SMB2_OPLOCK_BREAK,
  SMB2_READ,
  SMB2_WRITE,
} from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_DISK_FULL,
  STATUS_END_OF_FILE,
  STATUS_FILE_CLOSED,
  STATUS_FILE_LOCK_CONFLICT,
  STATUS_FILE_NOT_AVAILABLE,
  STATUS_LOCK_NOT_GRANTED,
  STATUS_OBJECT_NAME_NOT_FOUND,
  STATUS_REQUEST_NOT_ACCEPTED,
  STATUS_USER_SESSION_DELETED,
} from "../../../src/protocols/smb/wire/status.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import type { ByteRange } from "../../../src/client/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import type { SimProcess } from "../../../src/testing/sim/sim-process.js";
import { Violation } from "../../../src/testing/sim/simulation.js";
import {
  type Response,
  context,
  createBody,
  fixed,
  leaseOf,
  SmbTalker,
} from "../../../src/testing/smb/talker.js";
import type { ClusterWorld } from "./cluster-world.js";
import type { LockedFile, WayIn } from "./lock-client.js";
import type { Link } from "./sim-socket.js";

const DIAL_MS = 400;
const RESPONSE_TIMEOUT_US = 2_500_000;
/** When a call is given up, the pause between its attempts, and the handle's timeout. */
const TIMES = { giveUpUs: 8_000_000, pauseUs: 20_000, keptMs: 10_000 };
/** Clocks of nodes may run faster than the world's by less than this share: timeouts are counted by theirs. */
const CLOCK_SLACK = 0.03;

const LEASE = 0xff;
const EVERYTHING = 7;
const PERSISTENT = 2;
const ACKNOWLEDGE = 1;
const Lock = { SHARED: 0x11, EXCLUSIVE: 0x12, UNLOCK: 4 } as const;
const GONE = -1;
/** The connection is gone, or the session on it: the client comes again. */
const OVER: ReadonlySet<number> = new Set([GONE, STATUS_USER_SESSION_DELETED]);
/** Besides, the node may be busy with a failover, or somebody has to give something up first. */
const LATER: ReadonlySet<number> = new Set([...OVER, STATUS_FILE_NOT_AVAILABLE, STATUS_REQUEST_NOT_ACCEPTED]);

/**
 * A file that a client of SMB holds for good and caches, as Windows does: when its connection breaks it comes back for its handle at any
 * node, and says again what was not answered.
 */
export class SmbFile implements LockedFile, WayIn {
  private readonly guid: Buffer;
  private key = Buffer.alloc(0);
  private talker: SmbTalker | null = null;
  private hangUp: () => void = () => undefined;
  private formerSession = 0n;
  /** It is open on this connection. */
  private isOpen = false;
  /** Null before the first response. */
  private file: Buffer | null = null;
  private asked = false;
  private closing = false;
  private locks = 0;
  /** When the client had the file open for certain, by the latest answer. */
  private heardUs = 0;

  constructor(
    private readonly world: Pick<ClusterWorld, "sim" | "pause" | "streams" | "addresses">,
    private readonly process: SimProcess,
    private readonly place: number,
    private readonly prng: Prng,
    private readonly share: string,
    private readonly name: string,
    private readonly times = TIMES,
  ) {
    this.guid = Buffer.from(prng.bytes(16));
  }

  /** Makes the file or opens it. */
  async open(): Promise<LockedFile> {
    this.abandon();
    this.key = Buffer.from(this.prng.bytes(16));
    await this.withRetries(async () => (await this.present()) !== null || null);
    return this;
  }

  abandon(): void {
    this.drop();
    this.file = null;
    this.asked = false;
    this.closing = false;
  }

  async tryLock({ offset, length }: ByteRange, options?: { exclusive?: boolean }): Promise<boolean> {
    const flags = options?.exclusive === false ? Lock.SHARED : Lock.EXCLUSIVE;
    const { status } = await this.ask(SMB2_LOCK, this.lockBody(offset, length, flags));
    if (status === STATUS_LOCK_NOT_GRANTED) return false;
    check(status);
    return true;
  }

  async unlock({ offset, length }: ByteRange): Promise<void> {
    check((await this.ask(SMB2_LOCK, this.lockBody(offset, length, Lock.UNLOCK))).status);
  }

  /** With a number by which the cluster knows a repeat. */
  private lockBody(
    offset: number | bigint,
    length: number | bigint,
    flags: number,
  ): (file: Buffer) => Buffer {
    const sequence = 0x10 | (++this.locks & 0xf);
    return (file) =>
      fixed(48, { u16_2: 1, u32_4: sequence, b_8: file, u64_24: offset, u64_32: length, u32_40: flags });
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const { status, body } = await this.ask(SMB2_READ, (file) =>
      fixed(49, { u32_4: length, u64_8: offset, b_16: file }),
    );
    if (status === STATUS_END_OF_FILE) return new Uint8Array();
    check(status);
    return body.subarray(16);
  }

  async write(offset: number, data: Uint8Array): Promise<void> {
    const { status } = await this.ask(SMB2_WRITE, (file) =>
      Buffer.concat([fixed(49, { u16_2: 112, u32_4: data.length, u64_8: offset, b_16: file }), data]),
    );
    check(status);
  }

  async close(): Promise<Record<string, never>> {
    this.closing = true;
    try {
      check((await this.ask(SMB2_CLOSE, (file) => fixed(24, { b_8: file }))).status);
    } catch (error) {
      // It was closed by a request whose response was lost.
      if (HoldfastError.from(error).code !== ErrorCode.FILE_CLOSED) throw error;
    }
    this.abandon();
    return {};
  }

  /** Says it until it is answered, over as many connections as that takes. */
  private ask(command: Command, bodyFor: (file: Buffer) => Buffer): Promise<Response> {
    return this.withRetries(async () => {
      const talker = await this.present();
      if (talker === null) return null;
      return this.responseOf(talker, command, bodyFor(this.file as Buffer));
    });
  }

  private async withRetries<T>(attempt: () => Promise<T | null>): Promise<T> {
    const { sim } = this.world;
    const { giveUpUs, pauseUs } = this.times;
    for (const untilUs = sim.nowUs + giveUpUs; sim.nowUs < untilUs; await this.world.pause(pauseUs)) {
      const done = await attempt();
      if (done !== null) return done;
    }
    throw new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, "an SMB client has given up");
  }

  /** One request over one connection; null when it has to be said again. */
  private async responseOf(
    talker: SmbTalker,
    command: Command,
    body: Buffer,
    flags = 0,
  ): Promise<Response | null> {
    const askedUs = this.world.sim.nowUs;
    const timer = this.world.sim.after(RESPONSE_TIMEOUT_US, () => this.drop());
    const response = await talker.one(command, body, { flags });
    timer.cancel();
    if (OVER.has(response.status)) this.drop();
    else if (this.isOpen) this.heardUs = askedUs;
    return LATER.has(response.status) ? null : response;
  }

  /** The connection on which the file is open; null if there is none yet. */
  private async present(): Promise<SmbTalker | null> {
    if (this.isOpen && this.talker?.closed === false) return this.talker;
    this.drop();
    const talker = await this.connect();
    if (talker === null) return null;
    const lease = ["RqLs", leaseOf(this.key, EVERYTHING)] as const;
    const contexts = context.list(
      this.file === null ? this.durableRequest() : this.durableReconnect(this.file),
      lease,
    );
    const flags = this.file === null && this.asked ? SMB2_FLAGS_REPLAY_OPERATION : 0;
    this.asked = true;
    const wanted = createBody(this.name, { oplock: LEASE, contexts });
    const askedUs = this.world.sim.nowUs;
    const response = await this.responseOf(talker, SMB2_CREATE, wanted, flags);
    if (response === null) return null;
    if (response.status !== 0) this.rejected(response.status);
    const { tally } = this.world.sim;
    tally.situation(this.file === null ? "file opened over SMB" : "SMB client has its handle back");
    this.file = Buffer.from(response.body.subarray(64, 80));
    this.isOpen = true;
    this.heardUs = askedUs;
    return talker;
  }

  private rejected(status: number): void {
    const { sim } = this.world;
    const keptUs = this.times.keptMs * 1_000 * (1 - CLOCK_SLACK);
    const isGone = status === STATUS_OBJECT_NAME_NOT_FOUND && this.file !== null;
    if (!isGone) return check(status);
    if (!this.closing && sim.nowUs - this.heardUs < keptUs)
      throw new Violation(
        "persistent handles",
        `an SMB client was away for ${Math.round((sim.nowUs - this.heardUs) / 1000)} ms, and its handle is gone`,
      );
    check(STATUS_FILE_CLOSED);
  }

  private durableRequest() {
    const durableRequest = Buffer.alloc(32);
    durableRequest.writeUInt32LE(this.times.keptMs);
    durableRequest.writeUInt32LE(PERSISTENT, 4);
    this.key.copy(durableRequest, 16);
    return ["DH2Q", durableRequest] as const;
  }

  private durableReconnect(file: Buffer) {
    return ["DH2C", Buffer.concat([file, this.key, Buffer.from([PERSISTENT, 0, 0, 0])])] as const;
  }

  /** Logs on at some node. */
  private async connect(): Promise<SmbTalker | null> {
    let link: Link | null = null;
    const talker = new SmbTalker(
      (message) => link?.send(Buffer.concat([frameOf([message]), message])),
      this.guid,
    );
    const framer = new Framer((message) => talker.receive(message));
    const here = { send: (bytes: Buffer) => framer.take(bytes), close: () => talker.end() };
    try {
      const address = this.prng.pick(this.world.addresses);
      link = await this.world.streams.openSocket(this.place, this.process, address, DIAL_MS, here);
    } catch {
      return null;
    }
    this.talker = talker;
    this.hangUp = () => link?.close();
    const timer = this.world.sim.after(RESPONSE_TIMEOUT_US, () => this.drop());
    talker.onNotice = (notice) => this.giveUp(talker, notice);
    const isIn =
      (await talker.negotiate()).status === 0 &&
      (await talker.logon("anna", undefined, this.formerSession)) === 0 &&
      (await talker.connectTree(this.share)).status === 0;
    timer.cancel();
    if (isIn) this.formerSession = talker.sessionId;
    else this.drop();
    return isIn ? talker : null;
  }

  /** Somebody else wants the file: lets go of what it may cache. */
  private giveUp(talker: SmbTalker, { body }: Response): void {
    this.world.sim.tally.situation("SMB client told to give up what it caches");
    if ((body.readUInt32LE(4) & ACKNOWLEDGE) === 0) return;
    const response = fixed(36, { b_8: body.subarray(8, 24), u32_24: body.readUInt32LE(28) });
    void talker.one(SMB2_OPLOCK_BREAK, response);
  }

  private drop(): void {
    this.hangUp();
    this.hangUp = () => undefined;
    this.talker?.end();
    this.talker = null;
    this.isOpen = false;
  }
}

/** What may come to a client that does nothing wrong. */
const ERRORS = new Map<number, ErrorCode>([
  [STATUS_FILE_LOCK_CONFLICT, ErrorCode.FILE_LOCK_CONFLICT],
  [STATUS_FILE_CLOSED, ErrorCode.FILE_CLOSED],
  [STATUS_DISK_FULL, ErrorCode.DISK_FULL],
]);

/** Throws what a program over the client library would get. */
function check(status: number): void {
  if (status === 0) return;
  throw new HoldfastError(
    ERRORS.get(status) ?? ErrorCode.INTERNAL,
    `an SMB client was answered 0x${status.toString(16)}`,
  );
}
