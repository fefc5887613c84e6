import type { Runtime } from "../../runtime/api.js";
import { copyOf } from "../../wire/copy.js";
import { classOf, ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { checkedDeadline, checkOptions, checkSendable } from "./arguments.js";
import {
  Call,
  type CallHandle,
  type CallSpec,
  type CallTaker,
  handleGone,
  outcomeOf,
  rejection,
  retryAfter,
  tooLate,
  CALL_OPTIONS,
} from "./call.js";
import { Deadlines } from "./call-deadlines.js";
import { CallQueue, type QueueOwner } from "./call-queue.js";
import type { Idleness } from "./idleness.js";
import type { Links } from "./links.js";
import type { ClientSettings } from "./options.js";
import { neverKnown, Outcomes, unknownOutcome } from "./outcomes.js";
import { nodeIsUnwell, reactionTo } from "./retry.js";

/** What the book of calls asks of the session around it. */
export interface CallBookOwner {
  readonly idleness: Idleness;
  /** See `FileRequest.silence_limit_ms`. */
  readonly silenceLimitMs: number;
  /** This node is the wrong one, or unwell: leave the link and find another. */
  relocate(error: HoldfastError, avoid: boolean): void;
  /** Takes a handle up again on the present link and tells whether that worked; rejects when the link ends first. */
  reclaim(handle: CallHandle): Promise<boolean>;
  /** A handle was moved alone, as the error says: it has to be followed. */
  handleMoved(handle: CallHandle, error: HoldfastError): void;
  /** A call was answered with what it did. */
  answered(): void;
  /** A call has come from the session that its handle has left. */
  continues(begunAtMs: number): void;
}

/** How long a node may answer "not now" to everything before another one is looked for. */
const UNWELL_LIMIT_MS = 500;
/** So often one call has its handle taken up again: each time may meet an attach that its client had given up. */
const RECLAIMS_MAX = 8;
/** How long a cancelled call may take to say whether the cancel was in time. */
const CANCEL_GRACE_MS = 500;

/** All calls of a session: what each of them comes to, whatever happens to nodes, links and handles meanwhile. */
export class CallBook implements CallTaker, QueueOwner {
  readonly queue: CallQueue;
  readonly outcomes: Outcomes;
  readonly #runtime: Runtime;
  readonly #settings: ClientSettings;
  readonly #links: Links;
  readonly #owner: CallBookOwner;
  /** Every open call. */
  readonly #deadlines: Deadlines;
  /** The blocking ones among them. */
  readonly #waits = new Set<Call>();
  #nextId = 1;
  #unwellSinceMs: number | null = null;
  /** Set once the session is over: what every later call gets. */
  #over: HoldfastError | null = null;
  #sessionId = 0;
  channelSequence = 0;

  constructor(runtime: Runtime, settings: ClientSettings, links: Links, owner: CallBookOwner) {
    this.#runtime = runtime;
    this.#settings = settings;
    this.#links = links;
    this.#owner = owner;
    this.queue = new CallQueue(runtime, settings, links, this);
    this.outcomes = new Outcomes(runtime);
    owner.idleness.uses.push(() => this.#waits.size > 0 || this.waitingSinceMs() !== null);
    this.#deadlines = new Deadlines(runtime, (call) =>
      this.#giveUp(call, new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, tooLate(call))),
    );
  }

  /** The session was granted with this many slots. */
  begin(sessionId: number, slots: number): void {
    this.#sessionId = sessionId;
    this.queue.begin(slots);
  }

  add(spec: CallSpec, mayHaveHappened = false, begunAtMs?: number): Promise<v1.IFileResponse> {
    if (this.#over !== null) return Promise.reject(this.#over);
    const lost = spec.handle?.status === "lost" || spec.handle?.status === "closed";
    if (lost) return Promise.reject(handleGone(spec.handle));
    const deadlineMs = spec.options?.deadlineMs ?? this.#settings.deadlineMs;
    try {
      checkOptions(spec.options, CALL_OPTIONS);
      checkedDeadline(deadlineMs);
      checkSendable(v1.FileRequest, spec.body);
    } catch (thrown) {
      return Promise.reject(HoldfastError.from(thrown));
    }
    const nowMs = this.#runtime.clock.monotonicMs();
    this.#owner.idleness.used(nowMs);
    const call = new Call(this.#nextId++, spec, nowMs + deadlineMs, begunAtMs ?? nowMs);
    call.uncertain = mayHaveHappened;
    if (begunAtMs !== undefined && !spec.blocking) this.#owner.continues(begunAtMs);
    const signal = spec.options?.signal;
    if (signal !== undefined) this.#heedSignal(call, signal);
    if (call.stage === "settled") return call.promise;
    this.#deadlines.add(call);
    if (spec.blocking) this.#waits.add(call);
    this.queue.add(call);
    return call.promise;
  }

  /** False while as many calls wait for locks as may hold slots. */
  get mayWait(): boolean {
    return this.#waits.size < this.queue.blockingMax;
  }

  /** Since when a call has been waiting for its response; null when none does. Waiting for a lock does not count. */
  waitingSinceMs(): number | null {
    const oldest = this.#deadlines.oldest((call) => call.spec.blocking !== true && !call.abandoned);
    return oldest?.begunAtMs ?? null;
  }

  /** Handles on which a write waits for a response or for its turn: it goes out as soon as the handle is back. */
  writtenHandles(): Set<CallHandle> {
    const written = new Set<CallHandle>();
    for (const call of this.#deadlines.all())
      if (call.spec.body.write && call.spec.handle !== undefined) written.add(call.spec.handle);
    return written;
  }

  /** Asks something of the library's own at once; rejects when the link ends first. */
  ask(body: v1.IFileRequest, link = this.#links.first): Promise<v1.IFileResponse> {
    const frame = { ...body, context: { channelSequence: this.channelSequence } };
    return link?.ask(frame) ?? Promise.reject(new HoldfastError(ErrorCode.NOT_READY, "not connected"));
  }

  /** Handles are back on a new link: calls go out. */
  flow(): void {
    this.#unwellSinceMs = null;
    this.queue.flow();
  }

  /** The session is over: nothing will be answered any more. Mutating calls that were sent stay unknown. */
  end(error: HoldfastError): void {
    this.#over = error;
    this.queue.linkDown();
    for (const call of this.#deadlines.all()) {
      if (call.abandoned || (call.changesSomething && call.uncertain))
        this.#settle(call, unknownOutcome(this.#idText(call), error.message));
      else this.#settle(call, error);
    }
    this.outcomes.abandon();
  }

  /** The cluster was restored or recovered. It may not know what an unanswered call has done to a file, and would do it again. */
  historyLost(): void {
    for (const call of this.#deadlines.all()) {
      if (!hasToAsk(call) || !changesFiles(call.spec.body)) continue;
      const requestId = this.#idText(call);
      const error = neverKnown(requestId, "the cluster was restored or recovered meanwhile");
      this.outcomes.settle(requestId, outcomeOf(error));
      this.#settle(call, error);
    }
  }

  frameOf(call: Call): v1.IFileRequest | null {
    const { body, handle } = call.spec;
    if (handle?.status === "lost" && !call.uncertain && !hasToAsk(call))
      return this.#settle(call, handleGone(handle));
    const elsewhere = this.#isElsewhere(call);
    if (elsewhere && !hasToAsk(call)) return this.#transplant(call);
    const { id, requestId } = call;
    const context: v1.ICallContext = { channelSequence: this.channelSequence };
    if (call.uncertain || call.repeated) context.replay = true;
    const abandon = call.abandoned || call.rejection !== null;
    call.isAsking = abandon || elsewhere;
    if (call.isAsking) return { id, context, resolve: { request: requestId, abandon } };
    if (requestId !== null) context.request = requestId;
    const left = call.deadlineAtMs - this.#runtime.clock.monotonicMs();
    return copyOf(body, {
      id,
      context,
      deadlineMs: Number.isFinite(left) ? Math.max(1, Math.ceil(left)) : 0,
      ...(body.lock && { silenceLimitMs: this.#owner.silenceLimitMs }),
    });
  }

  /** A response arrived on a present link. */
  onAnswer(response: v1.IFileResponse): void {
    const call = this.queue.answered(response.id as number);
    if (call === undefined) return;
    if (response.resolve) this.#resolved(call, response.resolve);
    else if (response.error) this.#rejected(call, HoldfastError.fromDetail(response.error));
    else {
      this.#unwellSinceMs = null;
      this.#owner.answered();
      this.#settle(call, response);
    }
    this.queue.pump();
  }

  #rejected(call: Call, error: HoldfastError): void {
    call.lastError = error;
    const handle = call.spec.handle;
    const asked = this.#isElsewhere(call);
    if (error.extras.sessionId !== undefined && handle !== undefined && handle.home.calls === this)
      this.#owner.handleMoved(handle, error);
    if (error.code === ErrorCode.CANCELLED && (call.cancelling !== null || call.abandoned))
      return this.#fail(call, call.cancelling ?? error);
    // The node stopped waiting for a write that it had begun.
    if (error.code === ErrorCode.DEADLINE_EXCEEDED && call.spec.repeatable)
      return void this.#settle(call, unknownOutcome("", error.message));
    const reaction = reactionTo(error.code);
    // A wait may be in the queue although its node can no longer follow it.
    const mayWaitOn = call.spec.blocking === true && (reaction === "again" || reaction === "elsewhere");
    if ((classOf(error.code) === "unknown" || mayWaitOn) && error.extras.sessionId === undefined)
      call.uncertain = true;
    // Not done here, and it cannot be any more; or the question what became of it has to be asked again.
    if (this.#isElsewhere(call) && reaction !== "settle" && call.cancelling === null)
      return asked ? this.queue.pause(call, 0) : this.queue.again(call);
    // Sent again under the same id it may meet what it did itself: a name that is gone, or there already.
    if (reaction === "again" || reaction === "elsewhere") call.repeated = true;
    switch (reaction) {
      case "again":
        return this.#isUnwell(error)
          ? this.#elsewhere(call, error, true)
          : this.queue.pause(call, retryAfter(error));
      case "again-new":
        if (call.spec.options?.waitForAvailable === false || call.cancelling !== null || call.abandoned)
          return this.#fail(call, error);
        // The rejection may be stored under the present id. A call that may have happened under its id keeps it; only a create is
        // told apart by its guid as well.
        if (!call.uncertain || call.spec.body.open) this.queue.dropId(call);
        return this.queue.pause(call, retryAfter(error));
      case "elsewhere":
        return this.#elsewhere(call, error, error.code === ErrorCode.STOPPING);
      case "reclaim":
        return void this.#reclaim(call, error);
      case "settle":
        return this.#mismatched(call, error) ? this.queue.again(call) : this.#fail(call, error);
    }
  }

  /** An error speaks of one attempt. A call whose earlier attempt may have been done ends by the log's word, or as unknown. */
  #fail(call: Call, error: HoldfastError): void {
    const { mutating, body, handle } = call.spec;
    // A lock has gone with its handle. DISK_FULL of a write says by itself that a part may be written.
    const isWrite = body.write && error.code !== ErrorCode.DISK_FULL;
    const mayLast = body.lock ? handle?.status !== "lost" : mutating || isWrite;
    if (!call.uncertain || !mayLast) return void this.#settle(call, error);
    if (call.slot === null) return void this.#settle(call, unknownOutcome("", error.message));
    if (call.isAsking) return void this.#settle(call, neverKnown(this.#idText(call), error.message));
    call.rejection = error;
    this.queue.again(call);
  }

  /** The number was used up by a call that was thought not to have happened: a fresh call takes the next one. */
  #mismatched(call: Call, error: HoldfastError): boolean {
    if (error.code !== ErrorCode.REQUEST_MISMATCH || call.slot === null || call.uncertain) return false;
    if (call.abandoned || ++call.mismatches > 3) return false;
    call.slot.advance();
    return true;
  }

  #isUnwell(error: HoldfastError): boolean {
    if (!nodeIsUnwell(error.code)) return false;
    const nowMs = this.#runtime.clock.monotonicMs();
    this.#unwellSinceMs ??= nowMs;
    return nowMs - this.#unwellSinceMs >= UNWELL_LIMIT_MS;
  }

  #elsewhere(call: Call, error: HoldfastError, avoid: boolean): void {
    this.queue.keep(call);
    this.#owner.relocate(error, avoid);
  }

  async #reclaim(call: Call, error: HoldfastError): Promise<void> {
    const { handle, body } = call.spec;
    // A handle that could not be taken up any more, and a close of it that may have been carried out: it was.
    if (body.close && call.uncertain && handle?.status !== "open")
      return void this.#settle(call, { id: call.id, close: {} });
    if (handle?.status === "lost") return this.#fail(call, handleGone(handle));
    if (handle?.status !== "open" || ++call.reclaims > RECLAIMS_MAX || call.abandoned)
      return this.#fail(call, error);
    call.stage = "reclaiming";
    const isBack = await this.#owner.reclaim(handle).catch(() => null);
    if (call.stage !== "reclaiming") return;
    if (isBack === null || this.#isElsewhere(call)) return this.queue.again(call);
    // Rejected for the moment only, the handle is asked for again once the call is rejected again.
    if (!isBack && handle.status === "open") return this.queue.pause(call, retryAfter(error));
    if (!isBack) return this.#fail(call, handleGone(handle));
    // The rejection may be stored under the present id, and the repeat would get it again. But what may have happened
    // under an id is asked for under that id and no other.
    if (!call.uncertain) this.queue.dropId(call);
    this.queue.again(call);
  }

  /**
   * A handle goes on in another session. What was not sent goes there at once; what is on the wire is answered here first,
   * and what may have happened is asked for here before it is done there: at once, where it only waited to be repeated.
   */
  moveAway(handle: CallHandle): void {
    const away = this.#deadlines.all().filter((call) => call.spec.handle === handle && !call.abandoned);
    for (const call of away)
      if (call.stage !== "sent" && !hasToAsk(call)) this.#transplant(call);
      else this.queue.hurry(call);
  }

  #isElsewhere(call: Call): boolean {
    const handle = call.spec.handle;
    return handle !== undefined && handle.home.calls !== this && !call.abandoned;
  }

  #transplant(call: Call): null {
    const { spec } = call;
    const deadlineMs = call.deadlineAtMs - this.#runtime.clock.monotonicMs();
    // What had an id was asked for.
    const uncertain = call.uncertain && call.slot === null;
    this.#forget(call);
    const there = spec.handle?.home.calls ?? this;
    there
      .add({ ...spec, options: { ...spec.options, deadlineMs } }, uncertain, call.begunAtMs)
      .then(call.resolve, call.reject);
    return null;
  }

  #heedSignal(call: Call, signal: AbortSignal): void {
    const onAbort = () =>
      this.#giveUp(call, new HoldfastError(ErrorCode.CANCELLED, "the caller cancelled it"));
    if (signal.aborted) return onAbort();
    signal.addEventListener("abort", onAbort, { once: true });
    const forget = () => signal.removeEventListener("abort", onAbort);
    call.promise.then(forget, forget);
  }

  /** The caller's timeout has expired. What was not sent, or rejected for certain, has not happened; the rest is unknown. */
  #giveUp(call: Call, why: HoldfastError): void {
    if (call.stage === "settled" || call.abandoned) return;
    const mayHaveHappened = call.changesSomething && (call.stage === "sent" || call.uncertain);
    if (!mayHaveHappened) return void this.#settle(call, rejection(call, why));
    if (call.stage === "sent" && call.cancelling === null) {
      call.cancelling = why;
      // What comes of it the call's own answer tells.
      this.ask({ cancel: { callId: call.id, request: call.requestId } }).catch(() => undefined);
      if (call.spec.blocking) {
        this.#runtime.scheduler.after(CANCEL_GRACE_MS, () => this.#abandon(call, why));
        return;
      }
    }
    this.#abandon(call, why);
  }

  // A cancel that was in progress died with its link; so did what it was to cancel.
  linkGone(call: Call): void {
    if (call.cancelling !== null) this.#abandon(call, call.cancelling);
  }

  /** Tells the caller that the outcome is unknown, and follows it up if the call has an id to ask with. */
  #abandon(call: Call, why: HoldfastError): void {
    if (call.stage === "settled" || call.abandoned) return;
    call.cancelling = null;
    if (call.slot === null) return void this.#settle(call, unknownOutcome("", why.message));
    call.abandoned = true;
    const requestId = this.#idText(call);
    this.outcomes.expect(requestId);
    call.reject(unknownOutcome(requestId, why.message));
  }

  /** The log has said what became of a call. */
  #resolved(call: Call, reply: v1.IResolveReply): void {
    // The cancel may have been lost with its node.
    if (reply.underWay && call.abandoned && call.spec.blocking)
      this.ask({ cancel: { request: call.requestId } }).catch(() => undefined);
    if (reply.underWay) return this.queue.pause(call, 0);
    if (call.rejection !== null) return this.#confirmed(call, call.rejection, reply);
    if (!reply.known)
      return void (this.#isElsewhere(call) ? this.#transplant(call) : this.#settle(call, null));
    if (reply.response?.error) return void this.#settle(call, HoldfastError.fromDetail(reply.response.error));
    this.#settle(call, reply.response ?? {});
  }

  #confirmed(call: Call, rejection: HoldfastError, { known, response }: v1.IResolveReply): void {
    // After a mismatch the response in the log may be that of another call.
    if (known && rejection.code === ErrorCode.REQUEST_MISMATCH)
      return void this.#settle(call, neverKnown(this.#idText(call), rejection.message));
    if (known) return void this.#settle(call, response?.error ? rejection : (response ?? {}));
    call.uncertain = call.repeated = false;
    call.rejection = null;
    if (this.#mismatched(call, rejection)) this.queue.again(call);
    else this.#settle(call, rejection);
  }

  /** `result`: a response, an error, or null for an abandoned call that has not happened. */
  #settle(call: Call, result: v1.IFileResponse | HoldfastError | null): null {
    if (call.stage === "settled") return null;
    const requestId = this.#idText(call);
    this.#forget(call);
    if (call.abandoned) call.spec.onOutcome?.(outcomeOf(result));
    if (call.abandoned) this.outcomes.settle(requestId, outcomeOf(result));
    else if (result instanceof HoldfastError) call.reject(result);
    else call.resolve(result ?? {});
    return null;
  }

  #forget(call: Call): void {
    call.stage = "settled";
    this.#deadlines.remove(call);
    this.#waits.delete(call);
    this.queue.forget(call);
  }

  #idText(call: Call): string {
    return call.slot === null ? "" : `${this.#sessionId}-${call.slot.index}-${call.slot.sequence}`;
  }
}

/** It may have happened in this session, under an id that only this session knows. */
function hasToAsk(call: Call): boolean {
  return call.slot !== null && (call.uncertain || call.repeated);
}

function changesFiles({
  write,
  setInfo,
  rename,
  remove,
  link,
  put,
  makeDirectory,
}: v1.IFileRequest): boolean {
  return Boolean(write ?? setInfo ?? rename ?? remove ?? link ?? put ?? makeDirectory);
}
