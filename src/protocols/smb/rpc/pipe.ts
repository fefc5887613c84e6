import { limits } from "../../../wire/limits.js";
import { SmbError } from "../wire/errors.js";
import { STATUS_INSUFFICIENT_RESOURCES, STATUS_PIPE_EMPTY } from "../wire/status.js";
import { RpcServer, type RpcService } from "./dcerpc.js";

/** Open pipes of a connection: each can hold `chunkBytesMax` of responses that the client has not read. */
export const PIPES_MAX = 64;

/** A named pipe: RPC requests are written to it, and their responses read. */
export class Pipe {
  private output = Buffer.alloc(0);
  private readonly server: RpcServer;

  constructor(service: RpcService) {
    this.server = new RpcServer(service);
  }

  async write(input: Buffer): Promise<void> {
    const responses = await this.server.serve(input);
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
