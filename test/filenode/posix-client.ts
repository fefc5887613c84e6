import assert from "node:assert/strict";
import { access } from "../../src/wire/access.js";
import { v1 } from "../../src/wire/index.js";
import { TestClient, type TestNode } from "./world.js";

export const READ_WRITE = access.readData | access.writeData;

/** A client with a POSIX session, which it resumes by its id alone. */
export class PosixClient extends TestClient {
  constructor(byte: number, principal = "alice") {
    super(new Uint8Array(16).fill(byte), principal);
  }

  override dial(node: TestNode): void {
    this.servedBy = node.name;
    const peer = { principal: this.principal, address: "test", resumesById: true };
    this.channel = node.node.connect(peer, ({ notice }) => void (notice && this.notices.push(notice)));
  }

  override async askForSession(node: TestNode): Promise<v1.IFileResponse> {
    this.dial(node);
    const open = { clientGuid: this.guid, timeoutMs: 90_000, protocolVersion: 1, posix: true };
    const response = await this.ask({ attach: { open: { ...open, oneAddress: true } } });
    if (response.session) this.info = response.session;
    return response;
  }

  override resume(node: TestNode): Promise<v1.IFileResponse> {
    this.dial(node);
    const context = { sessionId: this.info.sessionId ?? 0, protocolVersion: 1 };
    return this.ask({ attach: { resume: { context } } });
  }

  async moveTo(node: TestNode): Promise<void> {
    assert.equal((await this.resume(node)).error?.message, undefined);
  }

  override openRequest(path: string, more: Partial<v1.IOpenRequest> = {}): v1.IFileRequest {
    const own = { createGuid: null, desiredAccess: READ_WRITE, openOwner: Buffer.from("process") };
    return super.openRequest(path, { ...own, wantFile: true, ...more });
  }

  /** The handle has no volatile id. */
  override async openFile(path: string, more: Partial<v1.IOpenRequest> = {}): Promise<v1.IOpenReply> {
    const open = await super.openFile(path, more);
    return { ...open, handle: { persistent: open.handle?.persistent ?? null } };
  }
}

/** An exclusive lock that does not wait, unless `more` says otherwise. */
export function lockOf(
  { handle }: v1.IOpenReply,
  owner: string,
  offset: number | bigint,
  length: number | bigint,
  { exclusive = true, ...more }: { exclusive?: boolean; unlock?: boolean; wait?: boolean } = {},
): { posixLock: v1.IPosixLockRequest } {
  const lock = { owner: Buffer.from(owner), offset: offset as number, length: length as number, exclusive };
  return { posixLock: { handle: handle ?? null, lock, ...more } };
}

/** The test of the same lock. */
export function testOf(...[open, ...rest]: Parameters<typeof lockOf>): v1.IFileRequest {
  const lock = lockOf(open, ...rest).posixLock.lock ?? null;
  return { testLock: { share: "demo", fileId: open.info?.fileId ?? "", lock } };
}
