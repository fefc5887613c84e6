import type { CoordinatorClient, CoordinatorEvents, Take } from "../../coordinator/api.js";
import type { Scheduler, Timer } from "../../runtime/api.js";
import { ErrorCode, errorDetail } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { crashPoint } from "../crash-points.js";
import { filenodeLimits } from "../options.js";

interface Deferred {
  readonly sessionId: number;
  readonly command: v1.ICommand;
  /** Gets the first result. Later copies of the command change nothing. */
  readonly settle: Take;
  readonly settled: Promise<v1.ICommandResult>;
  /** Entries in flight that contain it. */
  carriers: number;
}

const RETRY_MS = 50;

/**
 * The coordinator, for a node that responds to some requests before their last command is committed (semantics.md C7, C8).
 *
 * Such a command is sent with the node's next entry, or alone after `delayMs`, and again until the state has applied it.
 * Proposals may overtake each other. So every command of a session is preceded, in its own entry, by all deferred commands of
 * that session that have no result yet, those in flight too.
 */
export class DeferredCommands implements CoordinatorClient {
  /** In the order in which they were deferred. */
  private readonly waiting = new Set<Deferred>();
  private timer: Timer | null = null;

  constructor(
    private readonly inner: CoordinatorClient,
    private readonly scheduler: Scheduler,
    private readonly delayMs: number,
  ) {}

  /** False: too many are waiting, and the caller has to await its command. */
  hasCapacity(sessionId: number): boolean {
    const { deferredMax, deferredPerSessionMax } = filenodeLimits;
    return this.waiting.size < deferredMax && this.of(sessionId).length < deferredPerSessionMax;
  }

  /** Resolves with the state's result. The command may be applied more than once, also after later ones. */
  defer(sessionId: number, command: v1.ICommand, take?: Take): Promise<v1.ICommandResult> {
    let settle: Take = () => {};
    const settled = new Promise<v1.ICommandResult>((resolve) => {
      settle = (result) => {
        take?.(result);
        resolve(result);
      };
    });
    this.waiting.add({ sessionId, command, settle, settled, carriers: 0 });
    if (this.delayMs === 0) this.flush();
    else this.flushAfter(this.delayMs);
    return settled;
  }

  /** Resolves when the state has applied all that the session has deferred so far. */
  async committed(sessionId: number): Promise<void> {
    const own = this.of(sessionId);
    if (own.length > 0) this.flush();
    await Promise.all(own.map(({ settled }) => settled));
  }

  execute(command: v1.ICommand, deadlineMs?: number, take?: Take): Promise<v1.ICommandResult> {
    const riders = this.waiting.size === 0 ? [] : this.ridersFor(sessionOf(command));
    if (riders.length === 0) return this.inner.execute(command, deadlineMs, take);
    if (!command.batch) return this.send(riders, command, deadlineMs, take);
    // Batches do not nest.
    return this.send(riders, null, deadlineMs).then((result) =>
      riders.some((rider) => this.waiting.has(rider)) ? result : this.execute(command, deadlineMs, take),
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
    this.timer = null;
  }

  private of(sessionId: number): Deferred[] {
    return [...this.waiting].filter((deferred) => deferred.sessionId === sessionId);
  }

  /** All of this session, and all of each session that has one to send. */
  private ridersFor(sessionId: number): Deferred[] {
    const sessions = new Set([sessionId]);
    for (const deferred of this.waiting) if (deferred.carriers === 0) sessions.add(deferred.sessionId);
    return [...this.waiting].filter((deferred) => sessions.has(deferred.sessionId));
  }

  private flush(): void {
    const riders = this.ridersFor(0);
    if (riders.length > 0) void this.send(riders, null);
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
    riders: readonly Deferred[],
    command: v1.ICommand | null,
    deadlineMs?: number,
    take?: Take,
  ): Promise<v1.ICommandResult> {
    this.timer?.cancel();
    this.timer = null;
    const commands = [...riders.map((rider) => rider.command), ...(command === null ? [] : [command])];
    const last = (result: v1.ICommandResult) => result.batch?.results?.at(-1) ?? result;
    for (const rider of riders) rider.carriers += 1;
    // Only a batch tells a rejection by the state from an entry that did not reach it.
    const result = await this.inner.execute({ batch: { commands } }, deadlineMs, (response) => {
      response.batch?.results?.forEach((each, i) => this.settle(riders[i], each));
      take?.(last(response));
    });
    for (const rider of riders) rider.carriers -= 1;
    if (riders.some((rider) => this.waiting.has(rider))) this.flushAfter(RETRY_MS);
    return last(result);
  }

  private settle(deferred: Deferred | undefined, result: v1.ICommandResult): void {
    if (deferred !== undefined && this.waiting.delete(deferred)) deferred.settle(result);
  }
}

/** Zero for a command of the node itself. */
function sessionOf(command: v1.ICommand): number {
  const first = command.batch?.commands?.[0] ?? command;
  const [body] = Object.values(first) as ({ readonly fence?: v1.IFence | null } | null)[];
  return first.connectSession?.sessionId ?? body?.fence?.sessionId ?? 0;
}
