import type { ServerDuplexStream } from "@grpc/grpc-js";
import { type Subject, subjectOf } from "../../access/subject.js";
import type { Runtime } from "../../runtime/api.js";
import { EventKind } from "../../state/index.js";
import { ErrorCode, errorDetail, HoldfastError } from "../../wire/errors.js";
import { retryable, toServiceError } from "../../wire/grpc-errors.js";
import type { v1 } from "../../wire/index.js";
import { LEAVING, serverMarginMs } from "../../wire/lease-term.js";
import { limits } from "../../wire/limits.js";
import { type Pending, RequestFlow } from "../../wire/request-flow.js";
import { rejectCommand, rejectOtherName } from "../caller-gate.js";
import type { Coordinator } from "../coordinator.js";
import { respondToQuery } from "../state-queries.js";
import type { Watch } from "../watch-hub.js";
import { isOver, join } from "./join.js";
import { claimReply, commandOf, failureOf, isOwner, type Server } from "./messages.js";
import { KEY_EVENTS, KeyNotices } from "./notices.js";

type Call = ServerDuplexStream<v1.KeysRequest, v1.IKeysReply>;
type Asked = Pending<v1.KeysRequest>;

interface Joined extends Server {
  readonly leaseMs: number;
  readonly notices: KeyNotices;
  readonly watch: Watch;
}

/** Keys.Serve. It turns requests into the commands and heartbeats of the library, and keeps nothing that outlives the stream. */
export class KeyStream {
  private readonly subject: Subject;
  private readonly flow: RequestFlow<v1.KeysRequest, v1.IKeysReply>;
  private readonly sender = { client: this, isGone: false };
  private server: Joined | null = null;
  /** Of the latest request on a key. */
  private lastNumber = 0;

  constructor(
    private readonly coordinator: Coordinator,
    private readonly runtime: Pick<Runtime, "clock" | "random" | "scheduler">,
    private readonly call: Call,
  ) {
    this.subject = subjectOf(call);
    this.flow = new RequestFlow<v1.KeysRequest, v1.IKeysReply>(
      call,
      (asked) => this.begin(asked),
      (request) => this.moreBytesOf(request),
    );
    for (const event of ["cancelled", "error", "close"]) call.on(event, () => this.close());
  }

  /** A claim counts for its reply. A join fills the window, so that later requests are read only after it. */
  private moreBytesOf({ claim, join }: v1.KeysRequest): number {
    if (claim)
      return Math.min(this.coordinator.state.key(claim.key ?? "")?.entryBytes ?? 0, limits.updateBytesMax);
    return join ? limits.streamBytesMax : 0;
  }

  private begin(asked: Asked): void {
    const { server } = this;
    const { request } = asked;
    if (this.sender.isGone) return;
    if (server === null && request.join) return void this.join(asked, request.join);
    if (server === null || request.join)
      return this.end(invalid("a stream has one join, as its first request"));
    if (request.renew) return this.renew(server, asked, request.renew.nowMs ?? 0);
    if (request.leave) return this.leave(server, asked);
    const command = commandOf(request, server);
    if (command === null) return this.fail(server, asked, invalid("the request has no body"));
    const problem = this.numberProblem(request.number);
    if (problem !== null) return this.fail(server, asked, problem);
    this.execute(command, (result) => this.executed(server, asked, result));
  }

  private async join(asked: Asked, request: v1.IJoinRequest): Promise<void> {
    const { coordinator, call } = this;
    let server: Server;
    try {
      server = await join(coordinator, this.runtime, this.subject, request, this.sender);
    } catch (error) {
      return this.end(retryable(error).toDetail());
    }
    if (this.sender.isGone || this.endIfOver(server)) return;
    // The notices begin with the keys of this moment, and the watch goes on from it.
    const notices = new KeyNotices(server, coordinator, this.runtime.scheduler, call);
    const watch = coordinator.watchFor(
      this.subject,
      { node: server.node, ownKeys: true, kinds: [...KEY_EVENTS, EventKind.nodeUp, EventKind.nodeDown] },
      (response) => this.watched(server, notices, response),
      (error) => this.end(error),
    );
    call.on("drain", () => watch.resume());
    this.server = { ...server, leaseMs: coordinator.state.node(server.node)?.leaseMs ?? 0, notices, watch };
    this.respond(asked, { join: { incarnation: server.nodeIncarnation } });
  }

  private watched(server: Server, notices: KeyNotices, { events, resync }: v1.IWatchResponse): boolean {
    if (resync) this.end(errorDetail(ErrorCode.NOT_READY, "notices were lost", { next: "join again" }));
    for (const event of events ?? []) {
      if (event.nodeRecord?.name === server.node) this.endIfOver(server);
      notices.take(event);
    }
    return !this.call.writableNeedDrain;
  }

  private renew(server: Joined, asked: Asked, nowMs: number): void {
    const { node, nodeIncarnation: incarnation, leaseMs } = server;
    const stranger = rejectOtherName(this.subject, node, "Heartbeat");
    if (stranger !== null) return this.end(stranger);
    this.coordinator.heartbeatWith({ node, incarnation, leaseMs, forward: true }, ({ granted, error }) => {
      if (granted) this.respond(asked, { renew: { untilMs: nowMs + leaseMs - serverMarginMs(leaseMs) } });
      else if (error?.code === ErrorCode.LEASE_LOST) this.end(ended(server));
      else this.fail(server, asked, errorDetail(ErrorCode.NO_QUORUM, error?.message ?? ""));
    });
  }

  private leave(server: Joined, asked: Asked): void {
    const nodeDown = { node: server.node, incarnation: server.nodeIncarnation, cause: LEAVING };
    this.execute({ nodeDown }, ({ error }) => {
      if (error) return this.fail(server, asked, error);
      this.respond(asked, {});
      this.close();
      this.call.end();
    });
  }

  /** The state would take a number that is used twice for a copy, and acknowledge an update that it has not made. */
  private numberProblem(number: number): v1.IErrorDetail | null {
    if (number === 0) return invalid("a request on a key needs a number above zero");
    if (number <= this.lastNumber)
      return errorDetail(ErrorCode.SEQUENCE_MISORDERED, `request ${number} comes after ${this.lastNumber}`, {
        next: "take all numbers from one counter, and send the requests in their order",
      });
    if (typeof number === "number") this.lastNumber = number;
    return null;
  }

  private execute(command: v1.ICommand, done: (result: v1.ICommandResult) => void): void {
    const error = rejectCommand(this.subject, command, this.coordinator.state);
    if (error === null) this.coordinator.executeWith(command, undefined, done, this.sender);
    else done({ error });
  }

  private executed(server: Joined, asked: Asked, { error }: v1.ICommandResult): void {
    const { claim, letGo } = asked.request;
    if (letGo && error?.code === ErrorCode.NO_CHANGE) {
      // The recall has lapsed, so the key stays.
      if (!this.sender.isGone) server.notices.gained(letGo.key ?? "");
    } else if (error) return this.fail(server, asked, error);
    if (!claim) return this.respond(asked, {});
    const query = { key: claim.key ?? "", entries: { from: claim.page ?? "" } };
    const found = respondToQuery(query, this.coordinator.state, 0);
    if (isOwner(server, found.keys?.[0])) return this.respond(asked, claimReply(claim, found));
    this.fail(server, asked, errorDetail(ErrorCode.NOT_OWNER, `resume key "${query.key}" has moved since`));
  }

  private fail(server: Server, asked: Asked, error: v1.IErrorDetail): void {
    if (!this.endIfOver(server)) this.respond(asked, { failure: failureOf(error, server) });
  }

  private respond(asked: Asked, reply: v1.IKeysReply): void {
    reply.number = asked.request.number;
    if (!this.sender.isGone) this.flow.reply(asked, reply);
  }

  private endIfOver(server: Server): boolean {
    if (!isOver(this.coordinator.state, server)) return false;
    this.end(ended(server));
    return true;
  }

  private end(error: v1.IErrorDetail): void {
    if (this.sender.isGone) return;
    this.close();
    this.call.emit("error", toServiceError(HoldfastError.fromDetail(error)));
  }

  private close(): void {
    const { server } = this;
    [this.server, this.sender.isGone] = [null, true];
    if (server === null) return;
    server.notices.close();
    this.coordinator.unwatch(server.watch);
    this.coordinator.heartbeatsEnded(server.node, server.nodeIncarnation);
  }
}

function invalid(text: string): v1.IErrorDetail {
  return errorDetail(ErrorCode.INVALID_ARGUMENT, text);
}

function ended({ node, nodeIncarnation }: Server): v1.IErrorDetail {
  return errorDetail(ErrorCode.UNKNOWN_NODE, `incarnation ${nodeIncarnation} of ${node} is over`, {
    next: "stop all work under its keys, and join as a new incarnation",
  });
}
