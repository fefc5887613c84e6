import type { CoordinatorClient, CoordinatorEvents, Take } from "../../coordinator/api.js";
import type { Scheduler, Timer } from "../../runtime/api.js";
import { ErrorCode, errorDetail } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { crashPoint } from "../crash-points.js";
import { filenodeLimits } from "../options.js";

interface Deferred {
  readonly sessionId: number;
  readonly command: v1.ICommand;
  /** Gets the first result. Later copies of the command change nothing. */
  readonly settle: Take;
  readonly settled: Promise<v1.ICommandResult>;
  /** Entries in flight that contain it. */
  entriesInFlight: number;
  /** It has been in none yet. */
  isUnsent: boolean;
  /** It waits for `LINGER_MS` or a command of its own session, not for those of others. */
  lingers: boolean;
}

const RETRY_MS = 50;
/** Others hear so much later of a file that was created under a delegation. A handle that closes sooner needs no entry. */
export const LINGER_MS = 50;

/**
 * The coordinator, for a node that responds to some requests before their last command is committed (deferred-commits.md C7, C8).
 *
 * Such a command is sent with the node's next entry, or alone after `delayMs`, and again until the state has applied it.
 * Proposals may overtake each other. So every command of a session is preceded, in its own entry, by all deferred commands of
 * that session that have no result yet, those in flight too.
 */
export class DeferredCommands implements CoordinatorClient {
  /** In the order in which they were deferred. */
  private readonly waiting = new Set<Deferred>();
  private readonly bySession = new Map<number, Deferred[]>();
  private timer: Timer | null = null;
  private lingering: Timer | null = null;

  constructor(
    private readonly inner: CoordinatorClient,
    private readonly scheduler: Scheduler,
    private readonly delayMs: number,
  ) {}

  /**
   * False: too many are waiting, and the caller has to await its command. `isReclaim`: after a failover all sessions reclaim at
   * once, so only the session's own count.
   */
  hasCapacity(sessionId: number, isReclaim = false): boolean {
    const { deferredMax, deferredPerSessionMax } = filenodeLimits;
    return (
      (isReclaim || this.waiting.size < deferredMax) && this.of(sessionId).length < deferredPerSessionMax
    );
  }

  /** Resolves with the state's result. The command may be applied more than once, also after later ones. */
  defer(sessionId: number, command: v1.ICommand, take?: Take): Promise<v1.ICommandResult> {
    const settled = this.add(sessionId, command, take, false);
    if (this.delayMs === 0) this.flush();
    else this.flushAfter(this.delayMs);
    return settled;
  }

  /** The same for a command under a delegation, for which no other client waits (deferred-commits.md C9). */
  linger(sessionId: number, command: v1.ICommand, take?: Take): Promise<v1.ICommandResult> {
    const settled = this.add(sessionId, command, take, true);
    const unsent = this.of(sessionId).filter(({ isUnsent }) => isUnsent);
    if (unsent.length > filenodeLimits.deferredPerSessionMax / 2) this.hurry(unsent);
    this.lingering ??= this.scheduler.after(LINGER_MS, () => {
      this.lingering = null;
      this.hurry(this.waiting);
    });
    return settled;
  }

  /** True while a deferred command may be changed or withdrawn. */
  isUnsent(command: v1.ICommand): boolean {
    return this.find(command)?.isUnsent ?? false;
  }

  isWaiting(command: v1.ICommand): boolean {
    return this.find(command) !== undefined;
  }

  /** Of a command that `isUnsent`. */
  withdraw(command: v1.ICommand): void {
    this.settle(this.find(command), {});
  }

  /** What the session has deferred, and the state has not applied yet. Without a session: of all. */
  commandsOf(sessionId?: number): v1.ICommand[] {
    return this.of(sessionId).map(({ command }) => command);
  }

  /** Resolves when the state has applied what `commandsOf` returns now. */
  async committed(sessionId?: number): Promise<void> {
    const own = this.of(sessionId);
    if (own.length > 0) this.hurry(own);
    await Promise.all(own.map(({ settled }) => settled));
  }

  execute(command: v1.ICommand, deadlineMs?: number, take?: Take): Promise<v1.ICommandResult> {
    const piggybacked = this.waiting.size === 0 ? [] : this.piggybackedFor(sessionOf(command));
    if (piggybacked.length === 0) return this.inner.execute(command, deadlineMs, take);
    if (!command.batch) return this.send(piggybacked, command, deadlineMs, take);
    // Batches do not nest.
    return this.send(piggybacked, null, deadlineMs).then((result) =>
      piggybacked.some((deferred) => this.waiting.has(deferred))
        ? result
        : this.execute(command, deadlineMs, take),
    );
  }

  query(query: v1.IStateQuery, deadlineMs?: number): Promise<v1.IStateAnswer> {
    return this.inner.query(query, deadlineMs);
  }

  watch(node: string, listener: CoordinatorEvents): () => void {
    return this.inner.watch(node, listener);
  }

  /** The node stops. The next owner of each session resolves what is left. */
  stop(): void {
    const error = errorDetail(ErrorCode.STOPPING, "the node is stopping");
    for (const deferred of this.waiting) this.settle(deferred, { error });
    this.timer?.cancel();
    this.lingering?.cancel();
    this.timer = this.lingering = null;
  }

  private add(sessionId: number, command: v1.ICommand, take: Take | undefined, lingers: boolean) {
    let settle: Take = () => {};
    const settled = new Promise<v1.ICommandResult>((resolve) => {
      settle = (result) => {
        take?.(result);
        resolve(result);
      };
    });
    const deferred = { sessionId, command, settle, settled, entriesInFlight: 0, isUnsent: true, lingers };
    this.waiting.add(deferred);
    this.bySession.set(sessionId, [...this.of(sessionId), deferred]);
    return settled;
  }

  private find(command: v1.ICommand): Deferred | undefined {
    for (const deferred of this.waiting) if (deferred.command === command) return deferred;
    return undefined;
  }

  private of(sessionId?: number): readonly Deferred[] {
    return sessionId === undefined ? [...this.waiting] : (this.bySession.get(sessionId) ?? []);
  }

  /** All of this session, and all of each session that has one to send, as far as an entry holds them. */
  private piggybackedFor(sessionId: number): Deferred[] {
    const sessions = new Set([sessionId]);
    for (const deferred of this.waiting) if (isDue(deferred)) sessions.add(deferred.sessionId);
    const piggybacked: Deferred[] = [];
    for (const id of sessions) {
      const own = this.of(id);
      if (piggybacked.length + own.length >= limits.batchCommandsMax) break;
      piggybacked.push(...own);
    }
    return piggybacked;
  }

  private hurry(commands: Iterable<Deferred>): void {
    for (const deferred of commands) deferred.lingers = false;
    this.flush();
  }

  private flush(): void {
    const piggybacked = this.piggybackedFor(0);
    if (piggybacked.length > 0) void this.send(piggybacked, null);
  }

  private flushAfter(delayMs: number): void {
    this.timer ??= this.scheduler.after(delayMs, () => {
      this.timer = null;
      try {
        crashPoint("deferred.due");
      } catch {
        // A test has ended the node here.
        return;
      }
      this.flush();
    });
  }

  /** Proposes one entry, and resolves with the result of its last command. */
  private async send(
    piggybacked: readonly Deferred[],
    command: v1.ICommand | null,
    deadlineMs?: number,
    take?: Take,
  ): Promise<v1.ICommandResult> {
    this.timer?.cancel();
    this.timer = null;
    const commands = [
      ...piggybacked.map((deferred) => deferred.command),
      ...(command === null ? [] : [command]),
    ];
    const last = (result: v1.ICommandResult) => result.batch?.results?.at(-1) ?? result;
    for (const deferred of piggybacked) {
      deferred.entriesInFlight += 1;
      deferred.isUnsent = deferred.lingers = false;
    }
    const waiting = [...this.waiting];
    if (waiting.some(isDue)) this.flushAfter(this.delayMs);
    // It would cut short the wait of later commands.
    if (!waiting.some(({ lingers }) => lingers)) {
      this.lingering?.cancel();
      this.lingering = null;
    }
    // Only a batch tells a rejection by the state from an entry that did not reach it.
    const result = await this.inner.execute({ batch: { commands } }, deadlineMs, (response) => {
      response.batch?.results?.forEach((each, i) => this.settle(piggybacked[i], each));
      take?.(last(response));
    });
    for (const deferred of piggybacked) deferred.entriesInFlight -= 1;
    if (piggybacked.some((deferred) => this.waiting.has(deferred))) this.flushAfter(RETRY_MS);
    return last(result);
  }

  private settle(deferred: Deferred | undefined, result: v1.ICommandResult): void {
    if (deferred === undefined || !this.waiting.delete(deferred)) return;
    const { sessionId } = deferred;
    const rest = this.of(sessionId).filter((each) => each !== deferred);
    if (rest.length > 0) this.bySession.set(sessionId, rest);
    else this.bySession.delete(sessionId);
    deferred.settle(result);
  }
}

function isDue({ entriesInFlight, lingers }: Deferred): boolean {
  return entriesInFlight === 0 && !lingers;
}

/** Zero for a command of the node itself. */
function sessionOf(command: v1.ICommand): number {
  const first = command.batch?.commands?.[0] ?? command;
  const [body] = Object.values(first) as ({ readonly fence?: v1.IFence | null } | null)[];
  return first.connectSession?.sessionId ?? body?.fence?.sessionId ?? 0;
}
