import type { ByteRange } from "../../../src/client/index.js";
import type { OpenFile, Response } from "../../protocols/nfs/client.js";
import * as ops from "../../protocols/nfs/operations.js";
import type { NfsMount } from "./nfs-mount.js";

/** An open file of an NFS mount. */
export class NfsFile {
  private file!: OpenFile;
  private lockId = ops.ANONYMOUS;

  constructor(private readonly mount: NfsMount) {}

  async open(name: string): Promise<this> {
    await this.mount.talker.mount();
    this.file = await this.mount.talker.open(name);
    return this;
  }

  async tryLock(range: ByteRange): Promise<boolean> {
    const { status, results } = await this.ask(ops.lock(this.file.stateid, rangeOf(range)));
    if (status === "OK") this.lockId = results.at(-1) as Buffer;
    return status === "OK";
  }

  async unlock(range: ByteRange): Promise<void> {
    await this.ask(ops.unlock(this.lockId, rangeOf(range)));
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const { results } = await this.ask(ops.read(this.file.stateid, offset, length));
    return (results.at(-1) as { data: Buffer }).data;
  }

  async write(offset: number, data: Uint8Array): Promise<void> {
    await this.ask(ops.write(this.file.stateid, offset, Buffer.from(data)));
  }

  private ask(operation: ops.Operation): Promise<Response> {
    return this.mount.ask(this.file.fh, operation);
  }
}

function rangeOf({ offset, length }: ByteRange): ops.Range {
  return { offset: BigInt(offset), length: BigInt(length) };
}
