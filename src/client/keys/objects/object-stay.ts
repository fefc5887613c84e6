import type { Runtime } from "../../../runtime/api.js";
import { sleep, within } from "../../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import type { v1 } from "../../../wire/index.js";
import { KEPT } from "../../../wire/key-entries.js";
import { invalid } from "../../connection/arguments.js";
import type { OwnedKey } from "../key-commands.js";
import type { Run, Tenure } from "../key-tenure.js";
import type { Lifetime } from "../key-work.js";
import type { CloseReason, KeyObject, ObjectKey, OpenObject } from "./object-api.js";
import { ObjectStorage } from "./object-storage.js";

/** While an object closes, it looks so often whether its calls have ended. Nothing tells of a response that begins. */
const LOOK_MS = 5;

/** One call of `objects` or `keep`, with its defaults filled in. */
export interface ObjectKind {
  readonly open: OpenObject;
  /** The function of a kept task. */
  readonly work?: (key: ObjectKey) => unknown;
  readonly idleMs: number;
  readonly graceMs: number;
  readonly deadlineMs: number;
  readonly lifetime: Lifetime & { readonly idleMs: number };
  readonly onError: (error: unknown) => void;
}

/** A request, a connection or a function that uses an object. It is over when its run exits. */
export interface Call {
  readonly run: Run;
  /** A function of the program is awaited even if the key is lost, so that it does not run beside its successor. */
  readonly isFunction: boolean;
  /** It may go on for as long as the object does, so `close` does not wait for it. */
  isStream(): boolean;
  /** Ends a connection in order, once the object is closed. */
  end(): void;
  cut(): void;
}

/** What an object needs of its server. */
export interface StayHost {
  readonly runtime: Runtime;
  read(tenure: Tenure): Promise<v1.IKeyEntry[]>;
  commit(tenure: Tenure, update: v1.IUpdateKey): Promise<void>;
  /** `isExact`: this is the committed alarm. Otherwise there may be one. */
  onAlarm(key: OwnedKey, atMs: number, isExact: boolean): void;
  onIdle(stay: Stay): void;
  onClosed(stay: Stay): void;
}

/** One object, from its `open` to its `close`. It is a run under its key, so the key cannot be handed over before it has ended. */
export class Stay {
  scheduledMs = Infinity;
  idleSinceMs = 0;
  /** Null until `open` has returned. */
  object: KeyObject | null = null;
  readonly key: ObjectKey;
  readonly storage: ObjectStorage;
  readonly opened: Promise<KeyObject>;
  /** Set from the first reason to close. */
  closed: Promise<void> | null = null;
  #hasStoppedServing = false;
  readonly #calls = new Set<Call>();

  constructor(
    private readonly host: StayHost,
    readonly kind: ObjectKind,
    readonly run: Run,
  ) {
    const { holding, tenure } = run;
    run.isBackground = true;
    const storageHost = {
      key: run.key,
      runtime: host.runtime,
      emptyMs: kind.lifetime.idleMs,
      commit: (update: v1.IUpdateKey) => host.commit(tenure, update),
      onAlarm: (atMs: number) => host.onAlarm(run, atMs, true),
      onFailed: (error: HoldfastError, mayHaveAlarm: boolean) => this.#onFailed(error, mayHaveAlarm),
    };
    this.storage = new ObjectStorage(storageHost, holding);
    this.key = new KeyOfObject(run, this.storage);
    this.opened = this.#open();
    this.opened.catch((error: unknown) => holding.release(HoldfastError.from(error)));
    run.onAbort = () => void this.close(holding.isLive ? "recalled" : "lost");
  }

  async #open(): Promise<KeyObject> {
    const { holding, tenure } = this.run;
    const entries = await this.host.read(tenure);
    holding.check();
    this.storage.load(entries, tenure.alarmMs);
    const object = await this.kind.open(this.key);
    if (typeof object !== "object" || object === null)
      throw invalid(
        "what open() has returned",
        object,
        "return an object with its methods, such as { request: app }",
      );
    return (this.object = object);
  }

  /** A recalled object still serves the calls that were on their way to it. */
  admits(run: Run): boolean {
    return !this.#hasStoppedServing && run.tenure === this.run.tenure && this.run.holding.isLive;
  }

  get isIdle(): boolean {
    return this.#calls.size === 0;
  }

  add(call: Call): void {
    this.#calls.add(call);
    call.run.onExit = () => {
      this.#calls.delete(call);
      if (this.#calls.size > 0 || this.closed !== null) return;
      this.idleSinceMs = this.host.runtime.clock.monotonicMs();
      this.host.onIdle(this);
    };
  }

  /** The latest entries may differ from the cluster's now, so the object is over. */
  #onFailed(error: HoldfastError, mayHaveAlarm: boolean): void {
    if (mayHaveAlarm) this.host.onAlarm(this.run, KEPT + 1, false);
    if (this.run.holding.isLive) this.kind.onError(error);
    this.run.holding.lose(error);
  }

  close(why: CloseReason): Promise<void> {
    if (this.closed !== null) return this.closed;
    this.#hasStoppedServing = why !== "recalled";
    this.closed = this.#close(why);
    const { holding } = this.run;
    if (holding.state === "held")
      holding.recall(new HoldfastError(ErrorCode.CANCELLED, `the object of ${holding.subject} is closed`));
    return this.closed;
  }

  async #close(why: CloseReason): Promise<void> {
    const { clock, scheduler } = this.host.runtime;
    const { graceMs } = this.kind;
    await within(scheduler, graceMs, this.#finish(why, clock.monotonicMs() + graceMs / 2));
    this.run.exit();
    this.storage.close();
    // The next object must not read the entries while a commit of this one is in flight.
    await this.storage.settled();
    // A handler whose update has just failed gets the chance to respond.
    if (this.#calls.size > 0) await sleep(scheduler, 0);
    for (const call of this.#calls) {
      call.cut();
      call.run.exit();
    }
    this.host.onClosed(this);
  }

  /** It goes on after the grace, so an object whose `open` was late is closed too. */
  async #finish(why: CloseReason, waitEndMs: number): Promise<void> {
    const { clock, scheduler } = this.host.runtime;
    const { holding } = this.run;
    const hasCall = (counts: (call: Call) => boolean) => [...this.#calls].some(counts);
    const object = await this.opened.catch(() => null);
    while (holding.isLive && clock.monotonicMs() < waitEndMs && hasCall((call) => !call.isStream()))
      await sleep(scheduler, LOOK_MS);
    this.#hasStoppedServing = true;
    try {
      await object?.close?.(holding.isLive ? why : "lost");
    } catch (error) {
      if (holding.isLive) this.kind.onError(error);
    }
    for (const call of this.#calls) call.end();
    while (holding.isLive ? !this.isIdle || this.storage.isBusy : hasCall((call) => call.isFunction))
      await (this.isIdle ? this.storage.settled() : sleep(scheduler, LOOK_MS));
  }
}

/** Its functions are fields, so a program can destructure them. */
class KeyOfObject implements ObjectKey {
  readonly key: string;
  readonly epoch: number;
  readonly entries: ObjectKey["entries"];
  readonly checkLease: () => void;
  readonly #run: Run;
  readonly #storage: ObjectStorage;

  constructor(run: Run, storage: ObjectStorage) {
    ({ key: this.key, epoch: this.epoch, checkLease: this.checkLease } = run);
    this.entries = storage.entries;
    this.#run = run;
    this.#storage = storage;
  }

  get signal(): AbortSignal {
    return this.#run.signal;
  }

  get alarm(): number | null {
    this.checkLease();
    return this.#storage.committedAlarmMs > KEPT ? this.#storage.committedAlarmMs : null;
  }

  readonly update: ObjectKey["update"] = (change) => this.#storage.update(change);

  readonly setAlarm: ObjectKey["setAlarm"] = (at) => {
    const atMs = at instanceof Date ? at.getTime() : at;
    if (atMs !== null && !(typeof atMs === "number" && !Number.isNaN(new Date(atMs).getTime())))
      throw invalid("at", at, "milliseconds since 1970, a Date, or null");
    if (this.#storage.latestAlarmMs === KEPT)
      throw new HoldfastError(
        ErrorCode.PRECONDITION_FAILED,
        `resume key "${this.key}" is kept, and has no alarm`,
        {
          next: "use a timer, since its object is always open",
        },
      );
    return this.#storage.setAlarm(atMs === null ? 0 : Math.max(KEPT + 1, Math.ceil(atMs)));
  };
}
