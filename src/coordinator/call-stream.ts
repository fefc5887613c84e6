import type { ServerDuplexStream } from "@grpc/grpc-js";
import { type Subject, subjectOf } from "../access/subject.js";
import { Fifo } from "../runtime/fifo.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { FrameGather } from "../wire/frame-gather.js";
import { toServiceError } from "../wire/grpc-errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { sizeAtMost } from "../wire/size-at-most.js";
import { rejectCommand } from "./caller-gate.js";
import type { Coordinator } from "./coordinator.js";

type Call = ServerDuplexStream<v1.ICoordinatorRequest, v1.ICoordinatorResponse>;

const NO_COMMAND: v1.ICommand = {};

/**
 * Commands and queries in, answers out as they come. Answers of one turn leave in one frame, if the caller takes that.
 * Reading stops while too many calls or bytes are in progress; what a frame has beyond that waits here.
 */
export class CallStream {
  private readonly responses: FrameGather<v1.ICoordinatorResponse>;
  private readonly max: number;
  private readonly subject: Subject;
  private readonly sender = { client: this, isGone: false };
  private waiting = new Fifo<v1.ICoordinatorRequest>();
  private inFlight = 0;
  private bytesInFlight = 0;
  private paused = false;
  private ended = false;
  private limitTold = false;
  private framed = false;

  constructor(
    private readonly coordinator: Coordinator,
    private readonly call: Call,
  ) {
    this.subject = subjectOf(call);
    this.max = coordinator.config.streamInFlightMax;
    this.responses = new FrameGather<v1.ICoordinatorResponse>({
      one: (response) => this.write(response),
      many: (responses) => this.write({ answers: responses }),
    });
    call.on("data", (frame: v1.ICoordinatorRequest) => this.frame(frame));
    call.on("end", () => {
      this.ended = true;
      this.endIfDone();
    });
    call.on("cancelled", () => this.gone());
    call.on("error", () => this.gone());
  }

  private frame(frame: v1.ICoordinatorRequest): void {
    if (frame.frameCallsMax) {
      this.framed = true;
      this.responses.otherTakes(frame.frameCallsMax);
    }
    const { calls } = frame;
    if (!calls?.length) return this.begin(frame);
    if (calls.length > limits.frameCallsMax) return this.reject(calls.length);
    for (const request of calls) this.begin(request);
  }

  private reject(calls: number): void {
    const text = `a frame carries ${calls} calls; at most ${limits.frameCallsMax} are allowed`;
    this.call.emit("error", toServiceError(new HoldfastError(ErrorCode.LIMIT_EXCEEDED, text)));
  }

  private get isFull(): boolean {
    return this.inFlight >= this.max || this.bytesInFlight >= limits.streamBytesMax;
  }

  private begin(request: v1.ICoordinatorRequest): void {
    if (this.isFull) return this.waiting.push(request);
    const bytes = sizeAtMost(request, limits.streamBytesMax);
    this.inFlight++;
    this.bytesInFlight += bytes;
    if (this.isFull && !this.paused) {
      this.paused = true;
      this.call.pause();
    }
    const { coordinator, subject, sender } = this;
    const id = request.id ?? 0;
    if (request.query)
      return void coordinator
        .queryFor(subject, request.query, undefined, sender)
        .then((answer) => this.respond({ id, answer }, bytes));
    const command = request.command ?? NO_COMMAND;
    const stranger = rejectCommand(subject, command, coordinator.state);
    if (stranger !== null) return this.respond({ id, result: { error: stranger } }, bytes);
    coordinator.executeWith(command, undefined, (result) => this.respond({ id, result }, bytes), sender);
  }

  private respond(response: v1.ICoordinatorResponse, bytes: number): void {
    this.inFlight--;
    this.bytesInFlight -= bytes;
    if (!this.sender.isGone) this.responses.push(response);
    while (!this.isFull && this.waiting.size > 0) this.begin(this.waiting.shift() as v1.ICoordinatorRequest);
    if (this.paused && !this.isFull) {
      this.paused = false;
      this.call.resume();
    }
    this.endIfDone();
  }

  private write(response: v1.ICoordinatorResponse): void {
    if (this.sender.isGone) return;
    if (this.framed && !this.limitTold) {
      this.limitTold = true;
      response.frameCallsMax = limits.frameCallsMax;
    }
    this.call.write(response);
  }

  private endIfDone(): void {
    if (!this.ended || this.inFlight > 0 || this.waiting.size > 0) return;
    this.responses.flush();
    this.call.end();
  }

  private gone(): void {
    this.sender.isGone = true;
    this.waiting = new Fifo();
    this.responses.close();
  }
}
