import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import http from "node:http";
import https from "node:https";
import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../src/client/index.js";
import type { ClientTls } from "../../src/client/connection/options.js";
import {
  type Command,
  SMB2_CLOSE,
  SMB2_LOCK,
  SMB2_LOGOFF,
  SMB2_WRITE,
} from "../../src/protocols/smb/wire/header.js";
import { STATUS_OBJECT_NAME_NOT_FOUND } from "../../src/protocols/smb/wire/status.js";
import { context, fixed } from "../../src/testing/smb/talker.js";
import { NFS_PORT, PORTS, VIRTUAL_IP } from "../lab/addresses.js";
import { PASSWORD } from "../lab/lab.js";
import { WITHIN_MS } from "../lab/processes.js";
import { TcpSmbClient } from "../lab/smb.js";
import { NfsTalker, overTcp } from "../protocols/nfs/client.js";
import * as ops from "../protocols/nfs/operations.js";
import { until } from "../until.js";
import { contentOf } from "./coherence.js";

export const BLOCK = 512;
const PACE_MS = 20;
const RETRY_MS = 50;
const CONNECT_MS = 1_000;
const PERSISTENT = 2;
const EXCLUSIVE_AT_ONCE = 0x12;
/** Beyond all that is written. */
const LOCKED_BYTE = 2 ** 30;
const LOCK_INFO =
  '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>';
/**
 * A client whose request the dead host has acknowledged sends nothing more, and so gets no reset from the virtual IP's new
 * host. Without TCP keepalive it would wait for its own timeout.
 */
const KEEPALIVE_MS = 1_000;

/** A client with one file that it writes to. Its calls end when they are acknowledged, over as many connections as that takes. */
export interface Client {
  /** The file. */
  readonly name: string;
  /** Default: `demo`. */
  readonly share?: string;
  write(offset: number, data: Buffer): Promise<void>;
  close(): Promise<void>;
}

interface LockingClient extends Client {
  lock(): Promise<unknown>;
}

/** A library client whose session begins at the first of `nodes`, with a persistent handle and a lock. */
export async function libraryClient(
  name: string,
  node: string,
  tls?: ClientTls,
  share = "demo",
): Promise<Client> {
  const session = await connect({ nodes: [node], deadlineMs: WITHIN_MS, ...(tls && { tls }) });
  const handle = await session.open(`${share}:/${name}`, { disposition: "create" });
  await handle.lock({ offset: LOCKED_BYTE, length: 1 });
  return {
    name,
    share,
    write: (offset, data) => handle.write(offset, data),
    close: () => session.close(),
  };
}

/** An SMB client at the virtual IP with a persistent handle, which it reconnects as in MS-SMB2 3.2.4.4. */
export async function smbClient(name: string, address = VIRTUAL_IP): Promise<LockingClient> {
  const [guid, createGuid] = [randomBytes(16), randomBytes(16)];
  let talker: TcpSmbClient | undefined;
  let file: Buffer | undefined;
  const open = async (): Promise<void> => {
    const previous = talker?.sessionId ?? 0n;
    talker?.socket.destroy();
    const next = await TcpSmbClient.connect(address, guid, CONNECT_MS).catch(() => null);
    if (next === null) return;
    talker = next;
    next.socket.setKeepAlive(true, KEEPALIVE_MS);
    const isIn =
      (await next.negotiate()).status === 0 &&
      (await next.logon("anna", PASSWORD, previous)) === 0 &&
      (await next.connectTree()).status === 0;
    const flags = Buffer.from([PERSISTENT, 0, 0, 0]);
    const contexts = context.list(
      file === undefined
        ? ["DH2Q", Buffer.concat([Buffer.alloc(4), flags, Buffer.alloc(8), createGuid])]
        : ["DH2C", Buffer.concat([file, createGuid, flags])],
    );
    const opened = isIn ? await next.create(name, { contexts }) : null;
    assert.notEqual(opened?.status, STATUS_OBJECT_NAME_NOT_FOUND, "the SMB client has lost its handle");
    if (opened?.status === 0) file = opened.file;
    else {
      next.socket.destroy();
      next.end();
    }
  };
  let opening: Promise<void> | null = null;
  const connected = async (): Promise<void> => {
    if (opening === null && talker?.closed !== false) opening = open().finally(() => (opening = null));
    await opening;
  };
  // Also while it has nothing to write, as real clients do: a handle that awaits its client keeps others from the file.
  const watch = setInterval(() => void connected().catch(() => undefined), KEEPALIVE_MS).unref();
  const call = async (command: Command, body: (file: Buffer) => Buffer): Promise<void> => {
    for (const untilMs = performance.now() + WITHIN_MS; performance.now() < untilMs; await sleep(RETRY_MS)) {
      await connected();
      if (talker?.closed !== false || file === undefined) continue;
      const { status } = await talker.one(command, body(file));
      if (status === 0) return;
      assert.ok(talker.closed, `the SMB client got status 0x${status.toString(16)}`);
    }
    assert.fail("the SMB client has given up");
  };
  return {
    name,
    write: (offset, data) =>
      call(SMB2_WRITE, (id) =>
        Buffer.concat([fixed(49, { u16_2: 112, u32_4: data.length, u64_8: offset, b_16: id }), data]),
      ),
    lock: () =>
      call(SMB2_LOCK, (id) =>
        fixed(48, { u16_2: 1, b_8: id, u64_24: LOCKED_BYTE, u64_32: 1, u32_40: EXCLUSIVE_AT_ONCE }),
      ),
    async close() {
      clearInterval(watch);
      await call(SMB2_CLOSE, (id) => fixed(24, { b_8: id }));
      await talker?.one(SMB2_LOGOFF, fixed(4));
      talker?.socket.destroy();
    },
  };
}

/** An NFS client like a hard mount. */
export async function nfsClient(name: string, address: string): Promise<LockingClient> {
  const dial = () => until(`${address} accepts a connection`, WITHIN_MS, () => overTcp(NFS_PORT, address));
  const talker = await new NfsTalker(dial, "client").mount();
  const file = await talker.create(name);
  return {
    name,
    write: (offset, data) => talker.write(file, offset, data),
    lock: () => talker.on(file.fh, ops.lock(file.stateid, { offset: BigInt(LOCKED_BYTE), length: 1n })),
    close: () => talker.disconnect(),
  };
}

/** A WebDAV client, without TLS if `ca` is null. It puts the whole file each time, and again after a reset or a 503. */
export function davClient(name: string, ca: string | null, host = VIRTUAL_IP): LockingClient {
  const agent = ca === null ? new http.Agent({ keepAlive: true }) : new https.Agent({ keepAlive: true, ca });
  const target = {
    host,
    path: `/demo/${name}`,
    auth: `anna:${PASSWORD}`,
    agent,
    ...(ca === null && { port: PORTS.dav }),
  };
  const headers: Record<string, string> = {};
  let content = Buffer.alloc(0);
  const send = (method: string, body: Buffer | string, path: string) =>
    new Promise<http.IncomingMessage | null>((resolve) => {
      (ca === null ? http : https)
        .request({ ...target, method, path, headers }, (response) => resolve(response.resume()))
        .on("socket", (socket) => socket.setKeepAlive(true, KEEPALIVE_MS))
        .on("error", () => resolve(null))
        .end(body);
    });
  const call = async (method: string, body: Buffer | string, path = target.path) => {
    for (const untilMs = performance.now() + WITHIN_MS; performance.now() < untilMs; await sleep(RETRY_MS)) {
      const response = await send(method, body, path);
      if (response === null || response.statusCode === 503) continue;
      assert.ok(
        [201, 204].includes(response.statusCode ?? 0),
        `the WebDAV client got status ${response.statusCode}`,
      );
      return response;
    }
    return assert.fail("the WebDAV client has given up");
  };
  return {
    name,
    async write(offset, data) {
      content = Buffer.concat([content.subarray(0, offset), data, content.subarray(offset + data.length)]);
      await call("PUT", content);
    },
    async lock() {
      if (name.includes("/")) await call("MKCOL", "", dirname(target.path));
      headers["timeout"] = "Second-3600";
      headers["if"] = `(${String((await call("LOCK", LOCK_INFO)).headers["lock-token"])})`;
    },
    close: async () => agent.destroy(),
  };
}

/** Until each has had a write acknowledged that began after this call. */
export async function allWrite(writers: readonly Writer[]): Promise<void> {
  const sinceMs = performance.now();
  await until("all clients write", WITHIN_MS, () => {
    for (const writer of writers) assert.ok(writer.wroteSince(sinceMs), `${writer.client.name} waits`);
    return true;
  });
}

/** Each file, read at `node`, is what was acknowledged. */
export async function assertStands(
  writers: readonly Writer[],
  node: string,
  why: string,
  tls?: ClientTls,
): Promise<void> {
  const session = await connect({ nodes: [node], deadlineMs: WITHIN_MS, ...(tls && { tls }) });
  for (const { client, content } of writers)
    assert.ok(
      content.equals(await contentOf(session, `${client.share ?? "demo"}:/${client.name}`)),
      `${client.name}, read at ${node}: ${why}`,
    );
  await session.close();
}

/** Writes block after block, and measures the time between acknowledgements. */
export class Writer {
  /** What has been acknowledged. */
  content = Buffer.alloc(0);
  longestMs = 0;
  /** When the latest write that was acknowledged had begun. */
  private begunMs = -Infinity;
  private acknowledgedMs = performance.now();
  private failure: unknown;
  private isOver = false;
  private readonly running: Promise<void>;

  constructor(
    readonly client: Client,
    private readonly paceMs = PACE_MS,
  ) {
    this.running = this.run().catch((error: unknown) => void (this.failure = error));
  }

  get waitingMs(): number {
    return performance.now() - this.acknowledgedMs;
  }

  /** Whether a write that began after `sinceMs` has been acknowledged. */
  wroteSince(sinceMs: number): boolean {
    return this.failure !== undefined || this.begunMs > sinceMs;
  }

  /** Throws what the client has met. */
  async stop(): Promise<void> {
    this.isOver = true;
    await this.running;
    this.assertWorks();
  }

  assertWorks(): void {
    if (this.failure !== undefined) throw this.failure;
  }

  /** Replaces all that was written, so that a late write of before would show. */
  async overwrite(): Promise<void> {
    this.content = randomBytes(this.content.length);
    for (let at = 0; at < this.content.length; at += 65_536)
      await this.client.write(at, this.content.subarray(at, at + 65_536));
  }

  private async run(): Promise<void> {
    for (; !this.isOver; await sleep(this.paceMs)) {
      const [block, begunMs] = [randomBytes(BLOCK), performance.now()];
      await this.client.write(this.content.length, block);
      this.content = Buffer.concat([this.content, block]);
      this.longestMs = Math.max(this.longestMs, this.waitingMs);
      [this.begunMs, this.acknowledgedMs] = [begunMs, performance.now()];
    }
  }
}
