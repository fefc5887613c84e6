import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { NFS_V4, NFS4_PROGRAM, NFSPROC4_COMPOUND } from "../../../src/protocols/nfs/wire/opcodes.js";
import {
  AUTH_SYS,
  beginRecord,
  CALL,
  endRecord,
  isReply,
  recordFramer,
} from "../../../src/protocols/nfs/wire/rpc.js";
import { Status } from "../../../src/protocols/nfs/wire/status.js";
import { XdrReader } from "../../../src/protocols/nfs/wire/xdr.js";
import * as ops from "./operations.js";
import type { Operation } from "./operations.js";
import type { Credentials } from "../../../src/modes/rules.js";

/** A connection. `call` takes a record with its mark, and resolves with null if the connection ends first. */
export interface Wire {
  call(record: Buffer): Promise<Buffer | null>;
  close(): void;
}

/** Matches responses to calls by their xid. */
export class Calls {
  private readonly waiting = new Map<number, (reply: Buffer | null) => void>();
  private isEnded = false;
  readonly framer = recordFramer((reply) => {
    if (!isReply(reply)) return this.onCallback?.(reply);
    this.waiting.get(reply.readUInt32BE())?.(reply);
    this.waiting.delete(reply.readUInt32BE());
  });

  constructor(private readonly onCallback?: (call: Buffer) => void) {}

  expect(record: Buffer): Promise<Buffer | null> {
    if (this.isEnded) return Promise.resolve(null);
    return new Promise((resolve) => this.waiting.set(record.readUInt32BE(4), resolve));
  }

  end(): void {
    this.isEnded = true;
    for (const resolve of this.waiting.values()) resolve(null);
  }
}

export async function overTcp(port: number, host = "127.0.0.1", from?: string): Promise<Wire> {
  const calls = new Calls();
  const socket = connect({ port, host, noDelay: true, ...(from ? { localAddress: from } : {}) });
  socket.on("data", (bytes: Buffer) => calls.framer.take(bytes)).on("close", () => calls.end());
  await once(socket, "connect");
  // A request that a dead host has acknowledged gets no reset otherwise.
  socket.setKeepAlive(true, 1_000).on("error", () => {});
  return {
    call(record) {
      socket.write(record);
      return calls.expect(record);
    },
    close: () => void socket.destroy(),
  };
}

export const UID = 1000;
export const GID = 100;
const USER: Credentials = { uid: UID, gid: GID, gids: [] };
let lastXid = 0;

export interface Head {
  readonly rpcVersion?: number;
  readonly program?: number;
  readonly version?: number;
  readonly procedure?: number;
  readonly flavor?: number;
  readonly user?: Credentials;
  readonly minorVersion?: number;
}

export function recordOf(operations: readonly Operation[], head: Head = {}): Buffer {
  const { uid, gid, gids } = head.user ?? USER;
  const ids = [uid, gid, gids.length, ...gids];
  const record = beginRecord(++lastXid, CALL)
    .u32(head.rpcVersion ?? 2)
    .u32(head.program ?? NFS4_PROGRAM);
  record.u32(head.version ?? NFS_V4).u32(head.procedure ?? NFSPROC4_COMPOUND);
  record
    .u32(head.flavor ?? AUTH_SYS)
    .opaque(ops.bytesOf((to) => ids.reduce((writer, id) => writer.u32(id), to.u32(0).string("host"))));
  record
    .u32(0)
    .u32(0)
    .string("")
    .u32(head.minorVersion ?? 1)
    .u32(operations.length);
  for (const { opcode, args } of operations) record.u32(opcode).fixed(args);
  return Buffer.concat(endRecord(record));
}

export interface Response {
  /** "OK", a status without its prefix, or "denied" by RPC. */
  readonly status: string;
  readonly results: readonly unknown[];
  /** What follows the status of the operation that failed. */
  readonly rest: XdrReader;
}

const STATUS_NAMES = new Map<number, string>([
  [0, "OK"],
  ...Object.entries(Status).map(([name, n]) => [n, name] as const),
]);

export function responseOf(reply: Buffer, operations: readonly Operation[]): Response {
  const rest = new XdrReader(reply.subarray(8));
  if (rest.u32() !== 0) return { status: "denied", results: [], rest };
  assert.deepEqual([rest.u32(), rest.u32(), rest.u32()], [0, 0, 0]);
  const [status, , count] = [rest.u32(), rest.opaque(), rest.u32()];
  const results = operations
    .slice(0, count)
    .flatMap(({ read }) => ([rest.u32(), rest.u32()][1] === 0 ? [read(rest)] : []));
  if (status === 0) assert.ok(rest.isAtEnd, "the response is longer than its results");
  return { status: STATUS_NAMES.get(status) ?? String(status), results, rest };
}

type Results<List extends readonly Operation[]> = { [I in keyof List]: ReturnType<List[I]["read"]> };

export interface OpenFile {
  readonly fh: Buffer;
  readonly stateid: Buffer;
  readonly isCreated: boolean;
}

const RECONNECTS_MAX = 50;

/** A client like a hard mount: it repeats a request on a new connection until that is answered. It caches nothing. */
export class NfsTalker {
  clientId = 0n;
  sessionId: Buffer = Buffer.alloc(0);
  /** Of the mounted share. */
  root: Buffer = Buffer.alloc(0);
  connects = 0;
  minorVersion = 1;
  private user = USER;
  /** Runs when the next response has come, which is then lost. */
  private onLost: (() => unknown) | null = null;
  private wire: Promise<Wire> | null = null;
  private sequenceIds: number[] = [];
  private readonly busy = new Set<number>();

  constructor(
    private readonly dial: () => Promise<Wire>,
    readonly host = "host",
    readonly boot = 1,
  ) {}

  async mount(share = "demo", channel?: ops.Channel): Promise<this> {
    const [{ clientId, sequenceId }] = await this.alone(ops.exchangeId(this.host, this.boot));
    this.clientId = clientId;
    await this.newSession(sequenceId, channel);
    [, , this.root] = await this.must(ops.putrootfh, ops.lookup(share), ops.getfh);
    return this;
  }

  async newSession(number: number, channel?: ops.Channel): Promise<void> {
    [{ sessionId: this.sessionId }] = await this.alone(ops.createSession(this.clientId, number, channel));
    this.sequenceIds = [];
  }

  /** The following requests have these ids. */
  as(uid: number, gid = uid, ...gids: number[]): this {
    this.user = { uid, gid, gids };
    return this;
  }

  loseNextResponse(then: () => unknown): void {
    this.onLost = then;
  }

  async disconnect(): Promise<void> {
    const { wire } = this;
    this.wire = null;
    (await wire)?.close();
  }

  /** The operations as they are, without SEQUENCE. */
  async send(operations: readonly Operation[], head?: Head): Promise<Response> {
    for (let i = 0; i < RECONNECTS_MAX; i++) {
      if (this.wire === null) this.connects += 1;
      const wire = (this.wire ??= this.dial());
      const reply = await (await wire).call(
        recordOf(operations, { user: this.user, minorVersion: this.minorVersion, ...head }),
      );
      const { onLost } = this;
      if (reply !== null && onLost === null) return responseOf(reply, operations);
      if (this.wire === wire) await this.disconnect();
      if (reply === null) continue;
      this.onLost = null;
      await onLost?.();
    }
    throw new Error("the server resets every connection");
  }

  async alone<Result>(operation: Operation<Result>): Promise<[Result]> {
    const { status, results } = await this.send([operation]);
    assert.equal(status, "OK");
    return results as [Result];
  }

  /** SEQUENCE for the next request of a slot. */
  nextSequence(slot = 0): Operation {
    return ops.sequence(this.sessionId, slot, (this.sequenceIds[slot] = (this.sequenceIds[slot] ?? 0) + 1));
  }

  async ask(...operations: Operation[]): Promise<Response> {
    let slot = 0;
    while (this.busy.has(slot)) slot += 1;
    this.busy.add(slot);
    const response = await this.send([this.nextSequence(slot), ...operations]).finally(() =>
      this.busy.delete(slot),
    );
    return { ...response, results: response.results.slice(1) };
  }

  async status(...operations: Operation[]): Promise<string> {
    return (await this.ask(...operations)).status;
  }

  async must<List extends Operation[]>(...operations: List): Promise<Results<List>> {
    const { status, results } = await this.ask(...operations);
    assert.equal(status, "OK", `operation ${operations[results.length]?.opcode} gives ${status}`);
    return results as unknown as Results<List>;
  }

  /** One operation on a file. */
  async on<Result>(fh: Buffer, operation: Operation<Result>): Promise<Result> {
    return (await this.must(ops.putfh(fh), operation))[1];
  }

  statusOn(fh: Buffer, operation: Operation): Promise<string> {
    return this.status(ops.putfh(fh), operation);
  }

  async lookUp(path: string): Promise<Buffer> {
    const results = await this.must(ops.putfh(this.root), ...path.split("/").map(ops.lookup), ops.getfh);
    return results.at(-1) as Buffer;
  }

  async mkdir(name: string, parent = this.root): Promise<Buffer> {
    return (await this.must(ops.putfh(parent), ops.mkdir(name), ops.getfh))[2];
  }

  /** With the operations around it that Linux sends. */
  async open(name: string, opening: ops.Opening = {}, parent = this.root): Promise<OpenFile> {
    const [, opened, fh] = await this.must(
      ops.putfh(parent),
      ops.open(name, opening),
      ops.getfh,
      ops.accessOf,
      ops.getattr,
    );
    return { fh, ...opened };
  }

  create(name: string, parent = this.root): Promise<OpenFile> {
    return this.open(name, { create: "guarded", mode: 0o644 }, parent);
  }

  async close({ fh, stateid }: OpenFile): Promise<void> {
    await this.must(ops.putfh(fh), ops.sizeAndTimes, ops.close(stateid));
  }

  async write({ fh, stateid }: OpenFile, offset: number, data: string | Buffer): Promise<void> {
    await this.must(ops.putfh(fh), ops.write(stateid, offset, data), ops.sizeAndTimes);
  }

  async read({ fh, stateid }: OpenFile): Promise<string> {
    return (await this.on(fh, ops.read(stateid))).data.toString();
  }

  /** Makes a file, and leaves it closed. */
  async put(name: string, text: string, parent = this.root): Promise<Buffer> {
    const file = await this.create(name, parent);
    await this.write(file, 0, text);
    await this.close(file);
    return file.fh;
  }

  renaming(from: Buffer, name: string, to: Buffer, newName: string): Operation[] {
    return [ops.putfh(from), ops.savefh, ops.putfh(to), ops.rename(name, newName)];
  }

  linking(file: Buffer, name: string): Operation[] {
    return [ops.putfh(file), ops.savefh, ops.putfh(this.root), ops.link(name)];
  }

  /** Sorted. `between` runs after each page. */
  async list(directory = this.root, between?: () => Promise<unknown>): Promise<string[]> {
    const names: string[] = [];
    for (let cookie = 0n; ; await between?.()) {
      const { entries, isEnd } = await this.on(directory, ops.readdir(cookie));
      names.push(...entries.map(({ name }) => name));
      if (isEnd) return names.sort();
      cookie = entries.at(-1)?.cookie ?? assert.fail("an empty page that is not the last");
    }
  }
}
