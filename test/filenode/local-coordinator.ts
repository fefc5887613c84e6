import type { CoordinatorClient, CoordinatorEvents, Take } from "../../src/coordinator/api.js";
import { respondToQuery } from "../../src/coordinator/state-queries.js";
import type { StateMachine } from "../../src/state/index.js";
import { decodeCommand } from "../../src/wire/decoded.js";
import { v1 } from "../../src/wire/index.js";

/** Where a local coordinator keeps what it has executed. */
export interface LocalJournal {
  /** Durable before it returns. */
  append(record: Uint8Array): void;
}

/**
 * A coordinator of one member in this process: the real state machine without consensus. Commands
 * pass through their wire form, as they do in the log.
 */
export class LocalCoordinator {
  private readonly watches = new Set<{ readonly node: string; readonly events: CoordinatorEvents }>();
  /** Set before the first command: `log` has all that `apply` has executed. */
  keepsLog = false;
  readonly log: Uint8Array[] = [];
  private index = 0;
  private clusterTimeMs = 1_000;
  /** While set, answers of commands are withheld: they have been executed, but the caller does not hear of it. */
  muted = false;

  constructor(
    readonly state: StateMachine,
    private readonly journal: LocalJournal = { append: () => {} },
  ) {}

  get revision(): number {
    return this.index;
  }

  /** Executes a command at once. `take` gets the response, then the events go out. */
  apply(command: v1.ICommand, take?: Take): v1.ICommandResult {
    const bytes = v1.Command.encode(command).finish();
    const record = v1.LogRecord.encode({ clusterTimeMs: this.clusterTimeMs, command: bytes }).finish();
    this.journal.append(record);
    if (this.keepsLog) this.log.push(record);
    return this.run(bytes, take);
  }

  /** Executes what a journal holds. */
  replay(record: Uint8Array, take?: Take): v1.ICommandResult {
    const { clusterTimeMs, command } = v1.LogRecord.decode(record);
    this.clusterTimeMs = Math.max(this.clusterTimeMs, clusterTimeMs);
    return this.run(command, take);
  }

  /** Lets cluster time pass and executes what it makes due. */
  advance(ms: number): void {
    this.clusterTimeMs += ms;
    // An expiry is rejected until a file node has returned its delegation.
    for (let isDone = false; !isDone; )
      isDone = this.due()
        .map((command) => this.apply(command))
        .every(({ error }) => error);
  }

  /** Tells all watchers to load again, as a member does that caught up by a snapshot. */
  resync(): void {
    for (const { events } of this.watches) events.onResync(this.index);
  }

  /** This coordinator as a file node sees it. */
  client(): CoordinatorClient {
    return {
      execute: async (command, _deadlineMs, take) => {
        // Never while the events of another command are told.
        await Promise.resolve();
        const { muted } = this;
        const result = this.apply(command, muted ? undefined : take);
        return muted ? new Promise<v1.ICommandResult>(() => {}) : result;
      },
      query: async (query) => {
        await Promise.resolve();
        return this.respond(query);
      },
      watch: (node, events) => {
        const watch = { node, events };
        this.watches.add(watch);
        return () => this.watches.delete(watch);
      },
    };
  }

  private due(): v1.ICommand[] {
    return this.state.due(this.clusterTimeMs, 100);
  }

  private run(bytes: Uint8Array, take?: Take): v1.ICommandResult {
    this.index += 1;
    const { result, events } = this.state.apply(decodeCommand(bytes), {
      index: this.index,
      clusterTimeMs: this.clusterTimeMs,
    });
    this.state.takeDirty();
    const copy = v1.CommandResult.decode(v1.CommandResult.encode(result).finish());
    take?.(copy);
    for (const watch of [...this.watches]) {
      const mine = events.filter((event) => !event.node || event.node === watch.node);
      if (mine.length > 0)
        watch.events.onEvents(mine.map((event) => v1.Event.decode(v1.Event.encode(event).finish())));
    }
    return copy;
  }

  private respond(query: v1.IStateQuery): v1.IStateAnswer {
    return v1.StateAnswer.decode(
      v1.StateAnswer.encode(respondToQuery(query, this.state, this.index)).finish(),
    );
  }
}
