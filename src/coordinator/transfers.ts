import type { Replica } from "../replica/index.js";
import type { Runtime, Timer } from "../runtime/api.js";
import { movesKeys } from "../state/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { isAboutKeys, planKeyTransfer } from "./key-plan.js";
import { KeyRecall, type KeyVerdict } from "./key-recall.js";
import {
  FORCED_DRAIN_MS,
  FORCED_RELEASE_MS,
  operationsInTheWay,
  planTransfer,
  smbCloseMs,
} from "./transfer-plan.js";

/** What transfers stand on. */
export interface TransferDeps {
  readonly runtime: Runtime;
  readonly replica: Replica;
  /** How long an owner may take to finish what runs and release a session, before it is thawed and asked again. */
  readonly releaseTimeoutMs?: number;
  /**
   * How long it may take at most until a node that says nothing from now on is declared down, with its margin: what a
   * forced transfer may have to wait. Absent: not known, and no plan tells it.
   */
  readonly leaseLeftMs?: (node: string) => number;
}

const RELEASE_TIMEOUT_MS = 5_000;
const CALL_TIMEOUT_MS = 5_000;
/** Safety net behind the events: how often operations are looked at while one runs. */
const LOOK_MS = 100;
/** Sessions frozen at once by one operation: each is frozen only as long as its own hand-over takes. */
const FROZEN_AT_ONCE_MAX = 32;
const ATTEMPTS_MAX = 3;

/** How far this leader has come with one item. */
interface Attempt {
  count: number;
  askedAtMs: number;
}

/**
 * Moves sessions and resume keys between living nodes (semantics.md D2). An operation is a record in the replicated state; the
 * leader drives it, so it survives the node that was asked for it and every change of leader. Driving means: freeze a
 * session in the log, which tells its owner to finish what runs and to release it; the owner's release is what moves it.
 * Nothing here moves a session that its owner has not let go, unless that owner is down. A forced transfer brings that
 * about: it revokes the lease of an owner that does not release in time.
 */
export class Transfers {
  readonly #runtime: Runtime;
  readonly #replica: Replica;
  readonly #releaseTimeoutMs: number;
  readonly #leaseLeftMs: ((node: string) => number) | undefined;
  readonly #attempts = new Map<string, Attempt>();
  /** When this leader first saw each running operation, on its monotonic clock. */
  readonly #seenMs = new Map<string, number>();
  readonly #keyRecalls = new Map<string, KeyRecall>();
  readonly #endings: (() => void)[];
  #timer: Timer | null = null;
  #driving = false;
  #again = false;

  constructor(deps: TransferDeps) {
    this.#runtime = deps.runtime;
    this.#replica = deps.replica;
    this.#releaseTimeoutMs = deps.releaseTimeoutMs ?? RELEASE_TIMEOUT_MS;
    this.#leaseLeftMs = deps.leaseLeftMs;
    this.#endings = [
      deps.replica.onEvents((events) => {
        if (events.some((event) => WAKING.has(event.kind ?? ""))) this.#wake();
      }),
      deps.replica.onRoleChange(() => this.#wake()),
    ];
  }

  stop(): void {
    this.#timer?.cancel();
    for (const end of this.#endings) end();
  }

  /** A dry run, against a state that is at least as new as the call. */
  async plan(request: v1.ITransferRequest): Promise<v1.ITransferPlan> {
    await this.#replica.readBarrier(this.#deadline());
    const { state, appliedIndex } = this.#replica;
    const plan = isAboutKeys(state, request) ? planKeyTransfer : planTransfer;
    return plan(state, request, appliedIndex, this.#leaseLeftMs);
  }

  /** Begins the operation that `plan` would print; rejects when the world is not as the caller says. */
  async begin(request: v1.ITransferRequest): Promise<v1.IOperationRecord> {
    const id = request.operationId ?? "";
    const repeated = await this.#known(id);
    if (repeated !== null) return repeated;
    try {
      return await this.#beginNew(request);
    } catch (error) {
      // The same operation may have begun at another node meanwhile, and then it stands in its own way here.
      const begun = await this.#known(id).catch(() => null);
      if (begun !== null) return begun;
      throw error;
    }
  }

  async #beginNew(request: v1.ITransferRequest): Promise<v1.IOperationRecord> {
    if (request.force && !request.reason?.trim())
      throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "a forced transfer needs a reason", {
        next: "--reason TEXT",
      });
    const plan = await this.plan(request);
    this.#checkExpectations(request, plan);
    if (request.force) await this.#cancelOthers(plan, request);
    if (request.drain && request.node) await this.#schedule(request.node, request);
    const result = await this.#propose({
      beginOperation: {
        ...(request.drain && { drainedNode: request.node ?? "" }),
        operation: {
          id: request.operationId || this.#newId(),
          kind: request.drain ? "drain" : "transfer",
          reason: request.reason ?? "",
          requestedBy: request.requestedBy ?? "",
          forced: request.force === true,
          wallTime: new Date(this.#runtime.clock.wallMs()).toISOString(),
          items: plan.items ?? [],
        },
      },
    });
    return result.operation ?? {};
  }

  /** Ends a running operation; what it froze and did not move is thawed. */
  async cancel(request: v1.IOperationRequest): Promise<v1.IOperationRecord> {
    const by = request.requestedBy ? ` by ${request.requestedBy}` : "";
    const result = await this.#propose({
      endOperation: { id: request.id ?? "", state: "cancelled", error: `cancelled${by}` },
    });
    return result.operation ?? {};
  }

  /** An ordinary transfer that waits for the same owner has frozen the sessions, and would keep them until it fails. */
  async #cancelOthers(
    plan: v1.ITransferPlan,
    { operationId, requestedBy = "" }: v1.ITransferRequest,
  ): Promise<void> {
    for (const id of operationsInTheWay(this.#replica.state, plan.items ?? []))
      if (id !== operationId) await this.cancel({ id, requestedBy });
  }

  async #known(id: string): Promise<v1.IOperationRecord | null> {
    if (id === "") return null;
    await this.#replica.readBarrier(this.#deadline());
    for (const operation of this.#replica.state.operations()) if (operation.id === id) return operation;
    return null;
  }

  #checkExpectations(request: v1.ITransferRequest, plan: v1.ITransferPlan): void {
    const reject = (code: ErrorCode, message: string, next: string) => {
      throw new HoldfastError(code, message, { next });
    };
    if (request.planHash && request.planHash !== plan.hash)
      reject(
        ErrorCode.PRECONDITION_FAILED,
        `the plan is now ${plan.hash}, not ${request.planHash}`,
        "run --dry-run again",
      );
    if ((plan.blockers ?? []).length > 0)
      reject(
        ErrorCode.PRECONDITION_FAILED,
        (plan.blockers ?? []).join("; "),
        plan.next || "resolve the blockers, then try again",
      );
    if (plan.noChange)
      reject(
        ErrorCode.NO_CHANGE,
        request.drain ? `${request.node} is already drained` : "everything is already at its target",
        "nothing to do",
      );
  }

  async #schedule(node: string, request: v1.ITransferRequest): Promise<void> {
    const { reason, requestedBy } = request;
    const command = {
      node,
      cordoned: true,
      draining: true,
      reason: reason ?? "",
      requestedBy: requestedBy ?? "",
    };
    const result = await this.#replica.propose({ scheduleNode: command }, { deadlineMs: this.#deadline() });
    if (result.error && result.error.code !== ErrorCode.NO_CHANGE)
      throw HoldfastError.fromDetail(result.error);
  }

  async #propose(command: v1.ICommand): Promise<v1.ICommandResult> {
    const result = await this.#replica.propose(command, { deadlineMs: this.#deadline() });
    if (result.error) throw HoldfastError.fromDetail(result.error);
    return result;
  }

  #newId(): string {
    const { random } = this.#runtime;
    return `op-${random.below(2 ** 32).toString(16)}${random.below(2 ** 16).toString(16)}`;
  }

  #deadline(): number {
    return this.#runtime.clock.monotonicMs() + CALL_TIMEOUT_MS;
  }

  /** One look at a time; what happens during one leads to another. */
  #wake(): void {
    this.#again = true;
    if (this.#driving) return;
    this.#driving = true;
    this.#runtime.scheduler.soon(() => void this.#drive());
  }

  async #drive(): Promise<void> {
    this.#timer?.cancel();
    while (this.#again) {
      this.#again = false;
      if (!this.#replica.leader().ready) break;
      const running = [...this.#replica.state.operations()].filter((op) => op.state === "running");
      if (running.length === 0) {
        this.#attempts.clear();
        this.#seenMs.clear();
        this.#keyRecalls.clear();
      }
      for (const operation of running) await this.#driveOne(operation);
      this.#timer?.cancel();
      if (running.length > 0) this.#timer = this.#runtime.scheduler.after(LOOK_MS, () => this.#wake());
    }
    this.#driving = false;
  }

  async #driveOne(operation: v1.IOperationRecord): Promise<void> {
    const id = operation.id ?? "";
    let frozen = 0;
    const failures: string[] = [];
    const steps: Promise<unknown>[] = [];
    let open = 0;
    for (const item of operation.items ?? []) {
      const verdict = movesKeys(item) ? this.#keyVerdict(operation, item) : this.#verdict(operation, item);
      if (verdict.kind === "done") continue;
      if (verdict.kind === "failed") {
        failures.push(verdict.why);
        continue;
      }
      open += 1;
      if (++frozen > FROZEN_AT_ONCE_MAX || steps.length >= limits.batchCommandsMax) continue;
      const command =
        "session" in verdict ? this.#nextCommand(operation, item, verdict.session) : verdict.command;
      if (command !== null) steps.push(this.#replica.propose(command, { deadlineMs: this.#deadline() }));
    }
    // A rejection is no news here: the next look sees what has become of it.
    await Promise.all(steps);
    if (open > 0) return;
    const state = failures.length === 0 ? "done" : "failed";
    await this.#replica.propose(
      { endOperation: { id, state, error: failures.join("; ") } },
      { deadlineMs: this.#deadline() },
    );
  }

  #keyVerdict(operation: v1.IOperationRecord, item: v1.IOperationItem): KeyVerdict {
    const id = operation.id ?? "";
    const nowMs = this.#runtime.clock.monotonicMs();
    const recall = this.#keyRecalls.get(id) ?? new KeyRecall(nowMs, this.#releaseTimeoutMs * ATTEMPTS_MAX);
    this.#keyRecalls.set(id, recall);
    return recall.next(this.#replica.state, item, operation.forced === true, nowMs);
  }

  #verdict(operation: v1.IOperationRecord, item: v1.IOperationItem): Verdict {
    const session = this.#replica.state.session(item.sessionId ?? 0);
    // What has ended needs no new home. Nor does a session that was replaced: its client reclaims the handles wherever it is.
    if (item.state === "moved" || session === undefined || session.replacedBy) return { kind: "done" };
    if (session.owner === item.to) return { kind: "done" };
    if (item.handleId?.length && !this.#isThere(item)) return { kind: "done" };
    const name = `session ${item.sessionId}`;
    const target = this.#replica.state.node(item.to ?? "");
    if (target?.status !== v1.NodeStatus.NODE_UP)
      return { kind: "failed", why: `${name}: ${item.to} is not up` };
    if (session.frozenBy && session.frozenBy !== operation.id)
      return { kind: "failed", why: `${name}: operation ${session.frozenBy} is moving it` };
    if (session.epoch !== item.epochBefore && !operation.forced)
      return { kind: "failed", why: `${name} has moved to ${session.owner} meanwhile` };
    const attempt = this.#attempts.get(keyOf(operation.id ?? "", session));
    if ((attempt?.count ?? 0) > ATTEMPTS_MAX)
      return {
        kind: "failed",
        why: `${name}: ${session.owner} holds its lease and does not release it; ${operation.forced ? "stop that node to fence it" : "--force revokes the lease"}`,
      };
    return { kind: "open", session };
  }

  /** How long clients still have to connect to where they are going; looked at again when that is over. */
  #prepareLeftMs(id: string): number {
    const nowMs = this.#runtime.clock.monotonicMs();
    const seenMs = this.#seenMs.get(id);
    if (seenMs !== undefined) return seenMs + limits.moveSoonMs - nowMs;
    this.#seenMs.set(id, nowMs);
    this.#runtime.scheduler.after(limits.moveSoonMs, () => this.#wake());
    return limits.moveSoonMs;
  }

  /** Whether a handle that is to leave its session is still open in it. */
  #isThere(item: v1.IOperationItem): boolean {
    const handle = this.#replica.state.handle(item.handleId ?? new Uint8Array(0));
    return handle?.state === v1.HandleState.HANDLE_OPEN && handle.sessionId === item.sessionId;
  }

  /**
   * Whether a forced transfer stops waiting for an owner. One that follows the log has seen the freeze, and waits only for its
   * calls in flight or for the commit of its release. The time is the cluster's, so a new leader does not grant it again.
   */
  #isOverdue(operation: v1.IOperationRecord, owner: string, askedForMs: number): boolean {
    const runsForMs = this.#replica.clusterTimeMs() - (operation.begunMs ?? 0);
    if (runsForMs >= FORCED_DRAIN_MS && askedForMs >= FORCED_RELEASE_MS) return true;
    return this.#replica
      .health()
      .lags.some(({ name, forMs }) => name === owner && Math.min(forMs, runsForMs) > FORCED_RELEASE_MS);
  }

  /** What to propose now for an item that is not where it should be; null: wait. */
  #nextCommand(
    operation: v1.IOperationRecord,
    item: v1.IOperationItem,
    session: v1.ISessionRecord,
  ): v1.ICommand | null {
    const id = operation.id ?? "";
    const { state } = this.#replica;
    const fence: v1.IFence = {
      sessionId: session.id ?? 0,
      epoch: session.epoch ?? 0,
      node: session.owner ?? "",
      nodeIncarnation: session.ownerIncarnation ?? 0,
    };
    const owner = state.node(session.owner ?? "");
    const ownerIsUp =
      owner?.status === v1.NodeStatus.NODE_UP && owner.incarnation === session.ownerIncarnation;
    if (!ownerIsUp) {
      // Declared down means fenced: no process can act as the owner any more.
      const toIncarnation = state.node(item.to ?? "")?.incarnation ?? 0;
      const handleId = item.handleId ?? null;
      return {
        moveSession: { fence, handleId, to: item.to ?? "", toIncarnation, operationId: id, forced: true },
      };
    }
    // The state freezes no session that its new owner is still recovering.
    if (session.takenOver && owner.name !== item.from) return null;
    const closeMs = smbCloseMs(session, item, operation.forced === true);
    if (session.connected && this.#prepareLeftMs(id) + closeMs > 0) return null;
    const key = keyOf(id, session);
    const attempt = this.#attempts.get(key) ?? { count: 0, askedAtMs: Number.NEGATIVE_INFINITY };
    const nowMs = this.#runtime.clock.monotonicMs();
    // Only the owner that the operator has named loses its lease, not one that has inherited the session since.
    if (operation.forced && owner.name === item.from && attempt.count > 0) {
      if (session.frozenBy !== id && !session.takenOver) return { freezeSession: { fence, operationId: id } };
      if (owner.revokedFor || owner.fencing) return null;
      if (!this.#isOverdue(operation, owner.name, nowMs - attempt.askedAtMs)) return null;
      const cause = "it did not release a session for a forced transfer";
      return {
        revokeNodeLease: { node: owner.name, incarnation: owner.incarnation, cause, operationId: id },
      };
    }
    if (nowMs - attempt.askedAtMs < this.#releaseTimeoutMs) return null;
    this.#attempts.set(key, { count: attempt.count + 1, askedAtMs: nowMs });
    // Asked before and not released: thawed, so that its client goes on, and asked again at the next look.
    if (session.frozenBy === id && attempt.count > 0) {
      this.#attempts.set(key, { count: attempt.count, askedAtMs: nowMs - this.#releaseTimeoutMs });
      return { freezeSession: { fence, operationId: id, thaw: true } };
    }
    return { freezeSession: { fence, operationId: id } };
  }
}

type Verdict =
  | { readonly kind: "done" }
  | { readonly kind: "failed"; readonly why: string }
  | { readonly kind: "open"; readonly session: v1.ISessionRecord };

const WAKING: ReadonlySet<string> = new Set([
  "operation-begun",
  "operation-moved",
  "session-moved",
  "session-closed",
  "session-expired",
  "session-replaced",
  "session-frozen",
  "node-down",
  "key-moved",
]);

/** Each owner of a session gets its own attempts. */
function keyOf(operationId: string, { id, epoch }: v1.ISessionRecord): string {
  return `${operationId}/${id ?? 0}/${epoch ?? 0}`;
}
