import assert from "node:assert/strict";
import type { v1 } from "../../src/wire/index.js";
import { TestClient, type TestNode } from "./world.js";

/** A client with a POSIX session, for tests of names. */
export class PosixCaller extends TestClient {
  static async at(node: TestNode, byte: number, principal = "alice"): Promise<PosixCaller> {
    const client = new PosixCaller(new Uint8Array(16).fill(byte), principal);
    client.dial(node);
    const open = { clientGuid: client.guid, timeoutMs: 60_000, protocolVersion: 1, posix: true };
    client.info = (await client.must({ attach: { open } })).session ?? {};
    return client;
  }

  async stat(path: string): Promise<v1.IFileInfo> {
    return (await this.must({ stat: { share: "demo", path } })).stat?.info ?? {};
  }

  async locate(fileId: string | null = null): Promise<v1.ILocateReply> {
    return (await this.must({ locate: { share: "demo", fileId } })).locate ?? {};
  }

  /** Makes a change under a request id, and checks that a success is stored for it. */
  async change(request: v1.IFileRequest): Promise<v1.IFileResponse> {
    const id = this.requestId();
    const response = await this.must(request, { request: id });
    for (;;) {
      const { resolve } = await this.must({ resolve: { request: id } });
      assert.ok(resolve?.known);
      assert.equal(resolve.response?.error ?? null, null);
      if (!resolve.underWay) return response;
      await new Promise(setImmediate);
    }
  }
}
