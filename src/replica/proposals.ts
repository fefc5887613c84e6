import type { Term } from "../raft/index.js";
import { BusyMap } from "../runtime/busy-map.js";
import { ErrorCode, errorDetail } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { Admission } from "./admission.js";
import type { Sender } from "./api.js";

/** Called once with what became of a proposal. */
export type ProposalDone = (result: v1.ICommandResult) => void;

/** One command on its way. */
export interface Proposal {
  /** Its number in the log record; a new one for each new attempt, so that an old copy is never taken for the response. */
  number: number;
  readonly command: Uint8Array;
  readonly deadlineMs: number;
  readonly done: ProposalDone;
  /** See `ProposeOptions.onlyInTerm`. Zero: any term. */
  readonly onlyInTerm: Term;
  /** Null: it is the cluster's own. */
  readonly sender: Sender | null;
  /** See `ClientCommand.loadBytes`. */
  readonly loadBytes: number;
  /** Term in which it was appended or forwarded; zero: neither, it cannot be in any log. */
  sentTerm: Term;
  /** When it was sent last, for repeats of a forward. */
  sentMs: number;
  /** More than one copy of this attempt was sent. */
  repeated: boolean;
}

type ClientProposal = Proposal & { readonly sender: Sender };

const isOfClient = (proposal: Proposal): proposal is ClientProposal => proposal.sender !== null;
const isUnwanted = ({ sender }: Proposal): boolean => sender?.isGone === true;
const UNWANTED = errorDetail(ErrorCode.CANCELLED, "the caller has gone, so the command was dropped");

/** Commands that may wait for their responses, in bytes. */
const BYTES_MAX = 64 * 1024 * 1024;

/**
 * The proposals of this process that have no response yet.
 *
 * A proposal is either waiting (in `queue`, certainly in no log) or sent (in `sent`, by number). It goes back from
 * sent to waiting only when its copy can certainly never be applied: it was rejected, or an entry of a later term than it
 * was sent in has been applied. So it is applied at most once in the life of this process. A client's command has to
 * pass the admission before it is in the queue.
 */
export class ProposalBook {
  private queue: Proposal[] = [];
  private readonly sent = new BusyMap<number, Proposal>();
  private readonly admission = new Admission<ClientProposal>((proposal) => this.enter(proposal));
  private nextNumber = 1;
  private earliestDeadlineMs = Infinity;
  private oldestSentTerm: Term = Infinity;
  private bytes = 0;

  constructor(private readonly countMax: number) {}

  get size(): number {
    return this.queue.length + this.sent.size + this.admission.waiting;
  }

  get waiting(): number {
    return this.queue.length;
  }

  /** False when too much is in progress already: the caller answers OVERLOADED. */
  add(
    command: Uint8Array,
    deadlineMs: number,
    done: ProposalDone,
    onlyInTerm: Term = 0,
    sender: Sender | null = null,
    loadBytes = command.length,
  ): boolean {
    const proposal: Proposal = {
      number: 0,
      command,
      deadlineMs,
      done,
      onlyInTerm,
      sender,
      loadBytes,
      sentTerm: 0,
      sentMs: 0,
      repeated: false,
    };
    if (this.queue.length + this.sent.size >= this.countMax || this.bytes + command.length > BYTES_MAX)
      return false;
    if (!isOfClient(proposal)) this.enter(proposal);
    else if (!this.admission.add(proposal)) return false;
    if (deadlineMs < this.earliestDeadlineMs) this.earliestDeadlineMs = deadlineMs;
    return true;
  }

  private enter(proposal: Proposal): void {
    this.bytes += proposal.command.length;
    this.queue.push(proposal);
  }

  /** Takes everything that waits, in order; each has its number for this attempt. What is not sent must be put back. */
  takeWaiting(): Proposal[] {
    // Each that is dropped makes room for another.
    while (this.queue.some(isUnwanted)) {
      const unwanted = this.queue.filter(isUnwanted);
      this.queue = this.queue.filter((proposal) => !isUnwanted(proposal));
      for (const proposal of unwanted) this.finish(proposal, { error: UNWANTED });
    }
    const taken = this.queue;
    if (taken.length === 0) return taken;
    this.queue = [];
    for (let i = 0; i < taken.length; i++) (taken[i] as Proposal).number = this.nextNumber++;
    return taken;
  }

  /** Rejects what waits and was meant for another term alone. */
  rejectOtherTerms(term: Term): void {
    const isOutdated = ({ onlyInTerm }: Proposal) => onlyInTerm !== 0 && onlyInTerm !== term;
    if (!this.queue.some(isOutdated)) return;
    const outdated = this.queue.filter(isOutdated);
    this.queue = this.queue.filter((proposal) => !isOutdated(proposal));
    const error = errorDetail(ErrorCode.NOT_LEADER, "the term of the command is over");
    for (const proposal of outdated) this.finish(proposal, { error });
  }

  /** They were not sent after all. */
  putBack(proposals: readonly Proposal[]): void {
    this.queue = this.queue.length === 0 ? [...proposals] : [...proposals, ...this.queue];
  }

  /** One that was taken and cannot go on. */
  reject(proposal: Proposal, error: v1.IErrorDetail): void {
    this.finish(proposal, { error });
  }

  markSent(proposals: readonly Proposal[], term: Term, nowMs: number): void {
    for (let i = 0; i < proposals.length; i++) {
      const proposal = proposals[i] as Proposal;
      proposal.sentTerm = term;
      proposal.sentMs = nowMs;
      proposal.repeated = false;
      this.sent.set(proposal.number, proposal);
    }
    if (term < this.oldestSentTerm) this.oldestSentTerm = term;
  }

  /** Its entry was applied here: the caller gets the response. */
  settle(number: number, result: v1.ICommandResult): void {
    const proposal = this.sent.get(number);
    if (proposal === undefined) return;
    this.sent.delete(number);
    this.finish(proposal, result);
  }

  /**
   * A copy of it was rejected: fails it, or, without an error, lets it wait for its next attempt. `thisCopy`: of other
   * copies nothing is known. A leader that was restarted between two copies, or has stepped down, rejects the second
   * one, and the first is in its log: then only a later term tells.
   */
  refused(number: number, error: v1.IErrorDetail | null, thisCopy: boolean): void {
    const proposal = this.sent.get(number);
    if (proposal === undefined || (thisCopy && proposal.repeated)) return;
    this.sent.delete(number);
    if (error !== null) this.finish(proposal, { error });
    else this.requeue([proposal]);
  }

  /** An entry of `term` is applied: what was sent in an earlier one and is not applied by now never will be. */
  termApplied(term: Term): void {
    if (this.sent.size === 0 || this.oldestSentTerm >= term) return;
    const lost: Proposal[] = [];
    let oldest = Infinity;
    for (const proposal of this.sent.values()) {
      if (proposal.sentTerm < term) lost.push(proposal);
      else if (proposal.sentTerm < oldest) oldest = proposal.sentTerm;
    }
    this.oldestSentTerm = oldest;
    for (const proposal of lost) this.sent.delete(proposal.number);
    this.requeue(lost);
  }

  private requeue(lost: readonly Proposal[]): void {
    for (const proposal of lost) proposal.sentTerm = 0;
    this.putBack(lost);
  }

  /** Entries were skipped by a snapshot: what was sent may be among them, and its response is gone. */
  skipped(error: v1.IErrorDetail): void {
    const unknown = this.sent.values();
    this.sent.clear();
    this.oldestSentTerm = Infinity;
    for (const proposal of unknown) this.finish(proposal, { error });
  }

  /** Forwards in `term` that have had no response since `beforeMs`; to be sent again under the same numbers. */
  unanswered(term: Term, beforeMs: number, countMax: number): Proposal[] {
    const found: Proposal[] = [];
    for (const proposal of this.sent.values()) {
      if (proposal.sentTerm === term && proposal.sentMs <= beforeMs) found.push(proposal);
    }
    if (found.length <= countMax) return found;
    // Those that have waited longest, so that the repeats do not all go to the first numbers.
    return found.sort((a, b) => a.sentMs - b.sentMs).slice(0, countMax);
  }

  /** They were sent once more, under the same numbers. */
  sentAgain(proposals: readonly Proposal[], nowMs: number): void {
    for (const proposal of proposals) {
      proposal.sentMs = nowMs;
      proposal.repeated = true;
    }
  }

  /** Answers everything whose deadline has passed. `why` explains to those that were never sent. */
  expire(nowMs: number, why: () => v1.IErrorDetail): void {
    if (nowMs < this.earliestDeadlineMs) return;
    const late: Proposal[] = [];
    const kept: Proposal[] = [];
    let earliest = Infinity;
    for (const proposal of this.queue) {
      if (proposal.deadlineMs <= nowMs) late.push(proposal);
      else {
        kept.push(proposal);
        if (proposal.deadlineMs < earliest) earliest = proposal.deadlineMs;
      }
    }
    this.queue = kept;
    for (const proposal of this.sent.values()) {
      if (proposal.deadlineMs <= nowMs) late.push(proposal);
      else if (proposal.deadlineMs < earliest) earliest = proposal.deadlineMs;
    }
    const unadmitted = this.admission.remove(({ deadlineMs }) => {
      if (deadlineMs > nowMs) earliest = Math.min(earliest, deadlineMs);
      return deadlineMs > nowMs;
    });
    this.earliestDeadlineMs = earliest;
    for (const { done } of unadmitted) done({ error: why() });
    for (const proposal of late) this.expireOne(proposal, why);
  }

  private expireOne(proposal: Proposal, why: () => v1.IErrorDetail): void {
    if (this.sent.delete(proposal.number))
      this.finish(proposal, { error: outcomeUnknown("its deadline passed") });
    else this.finish(proposal, { error: why() });
  }

  /** The process ends: what was never sent gets `error`, the rest may still happen. */
  close(error: v1.IErrorDetail): void {
    for (const { done } of this.admission.remove(() => false)) done({ error });
    const waiting = this.queue;
    this.queue = [];
    for (const proposal of waiting) this.finish(proposal, { error });
    this.skipped(outcomeUnknown("this member stopped"));
  }

  private finish(proposal: Proposal, result: v1.ICommandResult): void {
    this.bytes -= proposal.command.length;
    if (isOfClient(proposal)) this.admission.leave(proposal);
    proposal.done(result);
  }
}

/** For a command that was handed to a leader and whose outcome this member will not learn. */
export function outcomeUnknown(why: string): v1.IErrorDetail {
  return errorDetail(
    ErrorCode.OUTCOME_UNKNOWN,
    `the command was forwarded, but ${why} before its result was known; it may or may not have happened`,
    { next: "retry with the same request id, or read the state" },
  );
}
