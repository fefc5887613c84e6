import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { Open } from "./opens.js";
import type { Request } from "./request.js";
import { answerCalls } from "./rpc.js";
import { SmbError, Status } from "./errors.js";

/** The one pipe that is there: the list of shares. Others have to be refused at once, for some clients would wait. */
export const SHARE_SERVICE = "srvsvc";

/** Open pipes of a connection: each can hold `chunkBytesMax` of responses that the client has not read. */
export const PIPES_MAX = 64;

/** Counts a pipe that is being opened against its connection's limit. */
export function admitPipe({ connection }: Request, open: Open): void {
  const stillOpen = connection.pipes.filter((each) => each.session.opens.get(each.id) === each);
  if (stillOpen.length >= PIPES_MAX) throw new SmbError(Status.INSUFFICIENT_RESOURCES);
  connection.pipes = [...stillOpen, open];
}

/** A pipe to a service of this node: calls go in, answers come out. */
export class Pipe {
  private output = Buffer.alloc(0);

  constructor(private readonly shares: () => readonly v1.IShareRecord[]) {}

  write(input: Buffer): void {
    const answers = answerCalls(
      input,
      this.shares().map(({ name }) => name ?? ""),
    );
    if (this.output.length + answers.length > limits.chunkBytesMax)
      throw new SmbError(Status.INSUFFICIENT_RESOURCES);
    this.output = Buffer.concat([this.output, answers]);
  }

  /** What fits; the request says whether more is left. */
  read(request: Request, room: number): Buffer {
    if (this.output.length === 0) throw new SmbError(Status.PIPE_EMPTY);
    const read = this.output.subarray(0, room);
    this.output = this.output.subarray(read.length);
    if (this.output.length > 0) request.status = Status.BUFFER_OVERFLOW;
    return read;
  }
}
