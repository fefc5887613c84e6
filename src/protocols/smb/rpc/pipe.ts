import type { v1 } from "../../../wire/index.js";
import { limits } from "../../../wire/limits.js";
import { SmbError } from "../wire/errors.js";
import { STATUS_INSUFFICIENT_RESOURCES, STATUS_PIPE_EMPTY } from "../wire/status.js";
import { serveRpc } from "./dcerpc.js";

/** Open pipes of a connection: each can hold `chunkBytesMax` of responses that the client has not read. */
export const PIPES_MAX = 64;

/** The named pipe srvsvc: RPC requests are written to it, and their responses read. */
export class Pipe {
  private output = Buffer.alloc(0);

  constructor(private readonly shares: () => readonly v1.IShareRecord[]) {}

  write(input: Buffer): void {
    const responses = serveRpc(
      input,
      this.shares().map(({ name }) => name ?? ""),
    );
    if (this.output.length + responses.length > limits.chunkBytesMax)
      throw new SmbError(STATUS_INSUFFICIENT_RESOURCES);
    this.output = Buffer.concat([this.output, responses]);
  }

  get isEmpty(): boolean {
    return this.output.length === 0;
  }

  read(maxBytes: number): Buffer {
    if (this.output.length === 0) throw new SmbError(STATUS_PIPE_EMPTY);
    const read = this.output.subarray(0, maxBytes);
    this.output = this.output.subarray(read.length);
    return read;
  }
}
