import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { frameOf, Framer } from "../../src/protocols/smb/wire/frames.js";
import {
  HEADER,
  SMB2_CLOSE,
  SMB2_CREATE,
  SMB2_FLAGS_RELATED_OPERATIONS,
  SMB2_LOCK,
  SMB2_OPLOCK_BREAK,
  SMB2_READ,
  SMB2_SET_INFO,
  SMB2_WRITE,
} from "../../src/protocols/smb/wire/header.js";
import { STATUS_FILE_LOCK_CONFLICT, STATUS_LOCK_NOT_GRANTED } from "../../src/protocols/smb/wire/status.js";
import {
  type Response,
  type Asked,
  context,
  createBody,
  type CreateOptions,
  fixed,
  leaseOf,
  SmbTalker,
} from "../../src/testing/smb/talker.js";

/** Where an SMB client connects, and as whom. */
export interface SmbPlace {
  readonly host: string;
  readonly port: number;
  readonly share: string;
  readonly user: string;
  readonly password: string;
  /** The address is a virtual IP, so the client probes it and gives up on a silent one. */
  readonly isMoving?: boolean;
}

/** An open file. Its id changes when it is reclaimed. */
export interface SmbFile {
  readonly name: string;
  readonly createGuid: Buffer;
  id: Buffer;
}

/** A response with a status other than success. */
export class StatusError extends Error {
  constructor(
    what: string,
    readonly status: number,
  ) {
    super(`${what}: status 0x${status.toString(16)}`);
  }
}

const FILE_OPEN = 1;
export const FILE_CREATE = 2;
const FILE_DIRECTORY_FILE = 0x1;
const FILE_NON_DIRECTORY_FILE = 0x40;
const FILE_GENERIC_READ = 0x120089;
const DELETE_AND_READ_ATTRIBUTES = 0x10080;
const OPLOCK_LEVEL_LEASE = 0xff;
const LEASE_RWH = 7;
const SMB2_SHARE_CAP_CONTINUOUS_AVAILABILITY = 0x10;
const SMB2_DHANDLE_FLAG_PERSISTENT = 2;
const SMB2_CLOSE_FLAG_POSTQUERY_ATTRIB = 1;
const SMB2_LOCKFLAG_EXCLUSIVE_LOCK = 0x2;
const SMB2_LOCKFLAG_FAIL_IMMEDIATELY = 0x10;
const SMB2_NOTIFY_BREAK_LEASE_FLAG_ACK_REQUIRED = 1;
const LEASE_BREAK_BYTES = 44;
/** Of the TCP keepalive, and of a connect, at a virtual IP. */
const SILENCE_MS = 1_000;
const FileRenameInformation = 10;
const FileDispositionInformation = 13;
/** In a compound: the file of the request before. */
const SAME_FILE = Buffer.alloc(16, 0xff);
const NO_DATA = Buffer.alloc(0);

/**
 * A signed SMB 3.1.1 client in the manner of Windows. Each open of a file asks for a lease, a durable v2 handle (persistent where
 * the share offers that), maximal access and the on-disk id. A rename and a delete are one compound each. It caches nothing.
 */
export class WindowsClient {
  private constructor(
    private readonly socket: Socket,
    private readonly talker: SmbTalker,
    private readonly durableFlags: number,
  ) {}

  /** With `previous`, it is that client again after a lost connection. */
  static async connect(place: SmbPlace, previous?: WindowsClient): Promise<WindowsClient> {
    const socket = await dial(place);
    const send = (message: Buffer) => void socket.write(Buffer.concat([frameOf([message]), message]));
    const talker = new SmbTalker(send, previous?.talker.guid ?? randomBytes(16));
    const framer = new Framer((message) => talker.receive(message));
    talker.onNotice = ({ body }) => acknowledgeBreak(talker, body);
    socket.on("data", (bytes: Buffer) => framer.take(bytes));
    socket.on("error", () => {}).once("close", () => talker.end());
    try {
      succeeded("negotiate", await talker.negotiate());
      succeeded("session setup", {
        status: await talker.logon(place.user, place.password, previous?.talker.sessionId),
      });
      const { body } = succeeded("tree connect", await talker.connectTree(place.share));
      const isAvailable = (body.readUInt32LE(8) & SMB2_SHARE_CAP_CONTINUOUS_AVAILABILITY) !== 0;
      return new WindowsClient(socket, talker, isAvailable ? SMB2_DHANDLE_FLAG_PERSISTENT : 0);
    } catch (error) {
      socket.destroy();
      throw error;
    }
  }

  /** Whether the share is continuously available, and so `open` gets persistent handles. */
  get isPersistent(): boolean {
    return this.durableFlags !== 0;
  }

  get isConnected(): boolean {
    return !this.talker.closed;
  }

  end(): void {
    this.socket.destroy();
  }

  /** Throws unless the handle is granted as durable or persistent. */
  async open(name: string, options: CreateOptions = {}): Promise<SmbFile> {
    const createGuid = randomBytes(16);
    const durable = Buffer.alloc(32);
    durable.writeUInt32LE(this.durableFlags, 4);
    createGuid.copy(durable, 16);
    const contexts = context.list(
      ["DH2Q", durable],
      ["MxAc", NO_DATA],
      ["QFid", NO_DATA],
      ["RqLs", leaseFor(name)],
    );
    const usual = {
      disposition: FILE_OPEN,
      options: FILE_NON_DIRECTORY_FILE,
      oplock: OPLOCK_LEVEL_LEASE,
      contexts,
    };
    const { body, file } = succeeded(
      `open ${name}`,
      await this.talker.create(name, { ...usual, ...options }),
    );
    const granted = context.read(body.subarray(88)).get("DH2Q");
    if (granted?.readUInt32LE(4) !== this.durableFlags)
      throw new Error(`${name}: not the kind of handle that was asked for`);
    return { name, createGuid, id: file };
  }

  /** Asks for no lease and no durable handle. */
  async openPlain(name: string, disposition = FILE_OPEN): Promise<SmbFile> {
    const { file } = succeeded(`open ${name}`, await this.talker.create(name, { disposition }));
    return { name, createGuid: NO_DATA, id: file };
  }

  async reclaim(file: SmbFile): Promise<void> {
    const response = await this.talker.create(file.name, this.reclaimOf(file));
    file.id = succeeded(`reclaim ${file.name}`, response).file;
  }

  private reclaimOf(file: SmbFile): CreateOptions {
    const reconnect = Buffer.concat([file.id, file.createGuid, Buffer.from([this.durableFlags, 0, 0, 0])]);
    const contexts = context.list(["DH2C", reconnect], ["RqLs", leaseFor(file.name)]);
    return { oplock: OPLOCK_LEVEL_LEASE, contexts };
  }

  async close(file: SmbFile): Promise<void> {
    await this.ask(`close ${file.name}`, closeOf(file.id));
  }

  async write(file: SmbFile, data: Buffer, offset = 0): Promise<void> {
    const head = fixed(49, { u16_2: HEADER + 48, u32_4: data.length, u64_8: offset, b_16: file.id });
    await this.ask(`write ${file.name}`, { command: SMB2_WRITE, body: Buffer.concat([head, data]) });
  }

  /** Locks one byte. False: another open has it. */
  async tryLock(file: SmbFile, offset: number): Promise<boolean> {
    const flags = SMB2_LOCKFLAG_EXCLUSIVE_LOCK | SMB2_LOCKFLAG_FAIL_IMMEDIATELY;
    const body = fixed(48, { u16_2: 1, b_8: file.id, u64_24: offset, u64_32: 1, u32_40: flags });
    const response = await this.talker.one(SMB2_LOCK, body);
    if ([STATUS_LOCK_NOT_GRANTED, STATUS_FILE_LOCK_CONFLICT].includes(response.status)) return false;
    succeeded(`lock ${file.name}`, response);
    return true;
  }

  /** Throws unless there are `length` bytes. */
  async read(file: SmbFile, length: number): Promise<void> {
    const body = Buffer.concat([
      fixed(49, { u32_4: length, b_16: file.id, u32_32: length }),
      Buffer.alloc(1),
    ]);
    await this.ask(`read ${file.name}`, { command: SMB2_READ, body });
  }

  async createFile(name: string, data: Buffer): Promise<void> {
    const file = await this.open(name, { disposition: FILE_CREATE });
    await this.write(file, data);
    await this.close(file);
  }

  async readFile(name: string, length: number): Promise<void> {
    const file = await this.open(name, { access: FILE_GENERIC_READ });
    await this.read(file, length);
    await this.close(file);
  }

  async makeDirectory(name: string): Promise<void> {
    const body = createBody(name, {
      access: FILE_GENERIC_READ,
      disposition: FILE_CREATE,
      options: FILE_DIRECTORY_FILE,
    });
    await this.ask(`mkdir ${name}`, { command: SMB2_CREATE, body }, closeOf(SAME_FILE));
  }

  rename(name: string, to: string): Promise<void> {
    const target = Buffer.from(to, "utf16le");
    const head = Buffer.alloc(20);
    head.writeUInt32LE(target.length, 16);
    return this.setInfo(name, FileRenameInformation, Buffer.concat([head, target]));
  }

  delete(name: string): Promise<void> {
    return this.setInfo(name, FileDispositionInformation, Buffer.from([1]));
  }

  private async setInfo(name: string, infoClass: number, info: Buffer): Promise<void> {
    const head = fixed(33, {
      u8_2: 1,
      u8_3: infoClass,
      u32_4: info.length,
      u16_8: HEADER + 32,
      b_16: SAME_FILE,
    });
    await this.ask(
      `set information ${infoClass} of ${name}`,
      {
        command: SMB2_CREATE,
        body: createBody(name, { access: DELETE_AND_READ_ATTRIBUTES, disposition: FILE_OPEN }),
      },
      { command: SMB2_SET_INFO, body: Buffer.concat([head, info]) },
      closeOf(SAME_FILE),
    );
  }

  /** Several requests are a related compound. */
  private async ask(what: string, ...requests: Asked[]): Promise<void> {
    const related = requests.map((request, i) =>
      i === 0 ? request : { ...request, flags: SMB2_FLAGS_RELATED_OPERATIONS },
    );
    for (const response of await this.talker.ask(...related)) succeeded(what, response);
  }
}

async function dial({ host, port, isMoving = false }: SmbPlace): Promise<Socket> {
  const probing = { keepAlive: true, keepAliveInitialDelay: SILENCE_MS, allowHalfOpen: true };
  const socket = connect({ host, port, noDelay: true, ...(isMoving ? probing : {}) });
  // An orderly close would leave a killed server's port in TIME_WAIT, which CTDB's monitor takes for a listening smbd.
  if (isMoving) socket.once("end", () => socket.resetAndDestroy());
  try {
    await once(socket, "connect", isMoving ? { signal: AbortSignal.timeout(SILENCE_MS) } : {});
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

/** MS-SMB2 2.2.23.2 and 2.2.24.2: the lease's key, and the state that the server has asked for. */
function acknowledgeBreak(talker: SmbTalker, notice: Buffer): void {
  if (notice.readUInt16LE(0) !== LEASE_BREAK_BYTES) return;
  if ((notice.readUInt32LE(4) & SMB2_NOTIFY_BREAK_LEASE_FLAG_ACK_REQUIRED) === 0) return;
  const body = fixed(36, { b_8: notice.subarray(8, 24), u32_24: notice.readUInt32LE(28) });
  void talker.one(SMB2_OPLOCK_BREAK, body);
}

function closeOf(id: Buffer): Asked {
  return { command: SMB2_CLOSE, body: fixed(24, { u16_2: SMB2_CLOSE_FLAG_POSTQUERY_ATTRIB, b_8: id }) };
}

/** One lease key for each file. */
function leaseFor(name: string): Buffer {
  return leaseOf(createHash("sha256").update(name).digest().subarray(0, 16), LEASE_RWH);
}

function succeeded<T extends Pick<Response, "status">>(what: string, response: T): T {
  if (response.status !== 0) throw new StatusError(what, response.status);
  return response;
}
