import assert from "node:assert/strict";
import { NO_HASH, sessionKeys, updatePreauthHash } from "../../protocols/smb/crypto/keys.js";
import {
  AES_CMAC,
  HMAC_SHA256,
  type Signer,
  SIGNING_ALGORITHMS,
  signMessage,
  verifySignature,
} from "../../protocols/smb/crypto/signing.js";
import { writeContexts } from "../../protocols/smb/wire/create.js";
import {
  ALL_ONES,
  HEADER,
  type Header,
  SMB2_CREATE,
  SMB2_FLAGS_SIGNED,
  SMB2_NEGOTIATE,
  SMB2_SESSION_SETUP,
  SMB2_TREE_CONNECT,
  Smb2Header,
  writeHeader,
} from "../../protocols/smb/wire/header.js";
import { gap, utf16 } from "../../protocols/smb/wire/layout.js";
import {
  STATUS_MORE_PROCESSING_REQUIRED,
  STATUS_PENDING,
  STATUS_USER_SESSION_DELETED,
} from "../../protocols/smb/wire/status.js";
import { respondToChallenge, firstMessage } from "./ntlm-client.js";

export interface Response {
  readonly header: Header;
  readonly status: number;
  readonly body: Buffer;
  /** From the header on. */
  readonly message: Buffer;
}

/** One request as a test writes it: the fixed part by offsets, and what follows. */
export interface Asked {
  readonly command: number;
  readonly body: Buffer;
  readonly flags?: number;
  readonly credits?: number;
  readonly charge?: number;
}

type Value = number | bigint | Buffer;

/**
 * The fixed part of a body: its size, and values by offset. A number takes the bytes that its name says: `{ u32_4: 7 }` are
 * four bytes at 4.
 */
export function fixed(size: number, values: Readonly<Record<string, Value>> = {}): Buffer {
  const body = Buffer.alloc(size - (size % 2));
  body.writeUInt16LE(size);
  for (const [name, value] of Object.entries(values)) {
    const [kind = "", at = "0"] = name.split("_");
    if (Buffer.isBuffer(value)) value.copy(body, Number(at));
    else if (kind === "u64") body.writeBigUInt64LE(BigInt(value), Number(at));
    else body.writeUIntLE(Number(value), Number(at), Number(kind.slice(1)) / 8);
  }
  return body;
}

const WINDOW = 64;
export const PASSWORD = "pass word";

/** What a create says besides the file, and what its response does. */
export const context = {
  list: (...contexts: Parameters<typeof writeContexts>[0]): Buffer => writeContexts(contexts),
  read(list: Buffer): Map<string, Buffer> {
    const found = new Map<string, Buffer>();
    for (let rest = list; rest.length > 0; ) {
      const [next, data] = [rest.readUInt32LE(0), rest.readUInt16LE(10)];
      found.set(rest.toString("latin1", 16, 20), rest.subarray(data, data + rest.readUInt32LE(12)));
      rest = next === 0 ? Buffer.alloc(0) : rest.subarray(next);
    }
    return found;
  },
};

/** A lease of the second version. */
export function leaseOf(key: Buffer, state: number): Buffer {
  const lease = Buffer.alloc(52);
  key.copy(lease);
  lease.writeUInt32LE(state, 16);
  return lease;
}

/** What a negotiation says besides dialects, filled up to eight bytes. */
function term(type: number, data: Buffer): Buffer {
  const head = Buffer.alloc(8);
  head.writeUInt16LE(type);
  head.writeUInt16LE(data.length, 2);
  return Buffer.concat([head, data, Buffer.alloc(gap(data.length))]);
}

/** The client's end of a connection with SMB 3.1.1: says exactly what it is told to, and nothing by itself. */
export class SmbTalker {
  readonly notices: Response[] = [];
  readonly interim: Response[] = [];
  sessionId = 0n;
  treeId = 0;
  /** The server has ended the connection. */
  closed = false;
  /** Takes what the server says unasked. */
  onNotice: (notice: Response) => void = (notice) => void this.notices.push(notice);
  /** Changes a request before it is signed. */
  garble: (body: Buffer) => Buffer = (body) => body;
  private sign: Signer | null = null;
  private signing = AES_CMAC;
  private isSmb2 = false;
  /** Over the negotiation. */
  private hash: Buffer = NO_HASH;
  /** The latest request. */
  private sent: Buffer = NO_HASH;
  private nextId = 0n;
  private readonly waiting = new Map<bigint, (response: Response) => void>();

  constructor(
    private readonly send: (message: Buffer) => void,
    readonly guid: Buffer = Buffer.alloc(16, 1),
  ) {}

  /** The connection has ended: tells calls that still wait. */
  end(): void {
    this.closed = true;
    for (const settle of this.waiting.values()) settle(GONE);
    this.waiting.clear();
  }

  /** Sends requests in one message; answers come in their order. */
  ask(...asked: readonly Asked[]): Promise<Response[]> {
    const parts = asked.map((one, i) => this.partOf(one, i === asked.length - 1));
    const responses = parts.map(
      ({ id }) =>
        new Promise<Response>((settle) => (this.closed ? settle(GONE) : this.waiting.set(id, settle))),
    );
    this.send(Buffer.concat(parts.map(({ bytes }) => bytes)));
    return Promise.all(responses);
  }

  /** Sends one request. */
  async one(command: number, body: Buffer, more: Partial<Asked> = {}): Promise<Response> {
    const [response] = await this.ask({ command, body, ...more });
    return response as Response;
  }

  /** The same, and it has to work. */
  async must(command: number, body: Buffer, more: Partial<Asked> = {}): Promise<Response> {
    const response = await this.one(command, body, more);
    assert.equal(response.status.toString(16), "0", `command ${command}`);
    return response;
  }

  private partOf({ command, body, flags = 0, credits = WINDOW, charge = 1 }: Asked, isLast: boolean) {
    const id = this.nextId;
    this.nextId += BigInt(Math.max(1, charge));
    const garbled = this.garble(body);
    const fill = isLast ? 0 : gap(garbled.length);
    const allFlags = flags | (this.sign === null ? 0 : SMB2_FLAGS_SIGNED);
    const head = writeHeader({
      Command: command,
      CreditCharge: charge,
      Credits: credits,
      Flags: allFlags,
      MessageId: id,
      NextCommand: isLast ? 0 : HEADER + garbled.length + fill,
      TreeId: this.treeId,
      SessionId: this.sessionId,
    });
    const bytes = Buffer.concat([head, garbled, Buffer.alloc(fill)]);
    this.sent = bytes;
    if (this.sign !== null) signMessage([bytes], this.sign);
    return { id, bytes };
  }

  receive(message: Buffer): void {
    for (let rest = message; rest.length > 0; ) {
      const head = Smb2Header.read(rest);
      const bytes = head.NextCommand === 0 ? rest : rest.subarray(0, head.NextCommand);
      rest = head.NextCommand === 0 ? Buffer.alloc(0) : rest.subarray(head.NextCommand);
      const response = { header: head, status: head.Status, body: bytes.subarray(HEADER), message: bytes };
      // A session that is gone has no key by which that could be signed.
      const isChecked =
        this.sign !== null &&
        head.Command !== SMB2_SESSION_SETUP &&
        head.Status !== STATUS_USER_SESSION_DELETED;
      if (isChecked && head.Flags & SMB2_FLAGS_SIGNED)
        assert.ok(verifySignature(bytes, this.sign as Signer), `the signature of ${head.MessageId}`);
      if (head.MessageId === ALL_ONES) this.onNotice(response);
      else if (head.Status === STATUS_PENDING) this.interim.push(response);
      else {
        this.waiting.get(head.MessageId)?.(response);
        this.waiting.delete(head.MessageId);
      }
    }
  }

  /** Offers one way to sign, and perhaps a cipher, which it then never uses. */
  async negotiate(signing = AES_CMAC, cipher = 0): Promise<Response> {
    this.signing = signing;
    const contexts = [
      term(1, Buffer.from([1, 0, 32, 0, 1, 0, ...Buffer.alloc(32, 6)])),
      term(8, Buffer.from([1, 0, signing, 0])),
      ...(cipher === 0 ? [] : [term(2, Buffer.from([1, 0, cipher, 0]))]),
    ];
    const head = fixed(36, {
      u16_2: 1,
      u16_4: 1,
      u32_8: 0x7f,
      b_12: this.guid,
      u32_28: HEADER + 40,
      u16_32: contexts.length,
    });
    const dialect = Buffer.from([0x11, 3, 0, 0]);
    const asked = this.one(SMB2_NEGOTIATE, Buffer.concat([head, dialect, ...contexts]));
    const { sent } = this;
    const response = await asked;
    this.hash = updatePreauthHash(updatePreauthHash(NO_HASH, [sent]), [response.message]);
    return response;
  }

  /** Offers SMB 2.0.2 or 2.1 alone. */
  negotiateSmb2(dialect: number): Promise<Response> {
    this.signing = HMAC_SHA256;
    this.isSmb2 = true;
    const head = fixed(36, { u16_2: 1, u16_4: 1, u32_8: 0x7f, b_12: this.guid });
    return this.one(SMB2_NEGOTIATE, Buffer.concat([head, Buffer.from([dialect & 0xff, dialect >> 8])]));
  }

  /** Logs on, or makes this one more connection of another one's session; answers the status of the last step. */
  async logon(
    user = "anna",
    password = PASSWORD,
    previous = 0n,
    joined: SmbTalker | null = null,
  ): Promise<number> {
    let { hash } = this;
    this.sessionId = joined?.sessionId ?? 0n;
    if (joined !== null) this.sign = joined.sign;
    const step = async (token: Buffer) => {
      const head = fixed(25, {
        u8_2: joined === null ? 0 : 1,
        u16_12: HEADER + 24,
        u16_14: token.length,
        u64_16: previous,
      });
      const asked = this.one(SMB2_SESSION_SETUP, Buffer.concat([head, token]));
      hash = updatePreauthHash(hash, [this.sent]);
      return asked;
    };
    const challenged = await step(firstMessage());
    if (challenged.status !== STATUS_MORE_PROCESSING_REQUIRED) return challenged.status;
    hash = updatePreauthHash(hash, [challenged.message]);
    this.sessionId = challenged.header.SessionId;
    const { message, key } = respondToChallenge(challenged.body.subarray(8), user, password);
    const { status } = await step(message);
    const signingKey = this.isSmb2 ? key : sessionKeys(key, hash, 16).signing;
    if (status === 0) this.sign = SIGNING_ALGORITHMS.get(this.signing)?.(signingKey) ?? null;
    return status;
  }

  /** Authenticates with a Kerberos token, for a new session or again for the one it has. `finish` gives the session key. */
  async logonWithTicket(
    exchange: { readonly token: Buffer; finish(reply: Buffer): Promise<Buffer> },
    previous = 0n,
  ): Promise<number> {
    const head = fixed(25, { u16_12: HEADER + 24, u16_14: exchange.token.length, u64_16: previous });
    const asked = this.one(SMB2_SESSION_SETUP, Buffer.concat([head, exchange.token]));
    const hash = updatePreauthHash(this.hash, [this.sent]);
    const { status, header, body } = await asked;
    if (status !== 0) return status;
    const key = await exchange.finish(body.subarray(8));
    this.sessionId = header.SessionId;
    this.sign ??= SIGNING_ALGORITHMS.get(this.signing)?.(sessionKeys(key, hash, 16).signing) ?? null;
    return status;
  }

  async connectTree(share = "demo"): Promise<Response> {
    const path = utf16(`\\\\server\\${share}`);
    const response = await this.one(
      SMB2_TREE_CONNECT,
      Buffer.concat([fixed(9, { u16_4: HEADER + 8, u16_6: path.length }), path]),
    );
    if (response.status === 0) this.treeId = response.header.TreeId;
    return response;
  }

  /** Everything until files can be opened. */
  async ready(user = "anna"): Promise<this> {
    assert.equal((await this.negotiate()).status, 0);
    assert.equal(await this.logon(user), 0);
    assert.equal((await this.connectTree()).status, 0);
    return this;
  }

  /** Opens a file, and makes it where there is none. */
  async create(name: string, more: CreateOptions = {}): Promise<Opened> {
    const response = await this.one(SMB2_CREATE, createBody(name, more));
    return { ...response, file: Buffer.from(response.body.subarray(64, 80)) };
  }
}

export interface Opened extends Response {
  readonly file: Buffer;
}

export interface CreateOptions {
  readonly access?: number;
  readonly sharing?: number;
  readonly disposition?: number;
  readonly options?: number;
  readonly attributes?: number;
  readonly oplock?: number;
  readonly contexts?: Buffer;
}

export function createBody(name: string, request: CreateOptions = {}): Buffer {
  const {
    access = 0x12019f,
    sharing = 7,
    disposition = 3,
    options = 0,
    attributes = 0,
    oplock = 0,
  } = request;
  const contexts = request.contexts ?? Buffer.alloc(0);
  const text = utf16(name);
  const fill = gap(text.length);
  const at = HEADER + 56;
  return Buffer.concat([
    fixed(57, {
      u8_3: oplock,
      u32_4: 2,
      u32_24: access,
      u32_28: attributes,
      u32_32: sharing,
      u32_36: disposition,
      u32_40: options,
      u16_44: at,
      u16_46: text.length,
      u32_48: contexts.length === 0 ? 0 : at + text.length + fill,
      u32_52: contexts.length,
    }),
    text,
    Buffer.alloc(fill),
    contexts,
  ]);
}

/** What calls get that still wait when the connection ends. */
const GONE: Response = {
  header: Smb2Header.read(Buffer.alloc(HEADER)),
  status: -1,
  body: Buffer.alloc(0),
  message: Buffer.alloc(0),
};
