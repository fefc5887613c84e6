import { BusyMap } from "../../../runtime/busy-map.js";
import { within } from "../../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { PassingError } from "../../holding.js";
import { Agenda } from "../agenda.js";
import type { ServerParts } from "../key-server.js";
import { type Run, subjectOf } from "../key-tenure.js";
import type { KeyTenures } from "../key-tenures.js";
import type { KeyWork } from "../key-work.js";
import type { KeyObject } from "./object-api.js";
import { type Call, type ObjectKind, Stay, type StayHost } from "./object-stay.js";

const ignore = () => {};

/** A server's open objects. Every call passes here, so a name has one at most. */
export class ObjectTable {
  readonly #stays = new BusyMap<string, Stay>();
  readonly #idle: Agenda<Stay>;
  readonly #host: StayHost;

  constructor(
    private readonly parts: ServerParts,
    private readonly work: KeyWork,
    tenures: KeyTenures,
    onAlarm: StayHost["onAlarm"],
  ) {
    const { runtime } = parts;
    const nowMs = () => runtime.clock.monotonicMs();
    this.#idle = new Agenda(runtime.scheduler, nowMs, (stay) => {
      if (!stay.isIdle || stay.closed !== null) return;
      if (nowMs() >= stay.idleSinceMs + stay.kind.idleMs) void stay.close("idle");
      else this.#host.onIdle(stay);
    });
    this.#host = {
      runtime,
      read: async (tenure) =>
        tenure.hasEntries ? parts.commands.entries(tenure, () => parts.deadline()) : [],
      commit: (tenure, update) => tenures.update(tenure, update, parts.deadline()),
      onAlarm,
      onIdle: (stay) => this.#idle.schedule(stay, stay.idleSinceMs + stay.kind.idleMs),
      onClosed: (stay) => {
        this.#idle.forget(stay);
        this.#stays.delete(stay.run.key);
      },
    };
  }

  close(): void {
    this.#idle.clear();
  }

  /** Resolves when the key has no open object here. */
  async closeObject(key: string): Promise<void> {
    await this.#stays.get(key)?.close("recalled");
  }

  /** Gives a call its object. One that is open gets the call in the same tick. */
  serve<Result>(
    kind: ObjectKind,
    call: Call,
    waitMs: number,
    use: (object: KeyObject, stay: Stay) => Result,
  ): Result | Promise<Awaited<Result>> {
    const stay = this.#stays.get(call.run.key);
    if (!(stay?.object && stay.admits(call.run))) return this.#serveLater(kind, call, waitMs, use);
    stay.add(call);
    return use(stay.object, stay);
  }

  async #serveLater<Result>(
    kind: ObjectKind,
    call: Call,
    waitMs: number,
    use: (object: KeyObject, stay: Stay) => Result,
  ): Promise<Awaited<Result>> {
    const opened = this.#opened(kind, call);
    const stay = await (waitMs === Infinity ? opened : within(this.parts.runtime.scheduler, waitMs, opened));
    if (stay === "late")
      throw new PassingError(
        ErrorCode.DEADLINE_EXCEEDED,
        `the object of ${subjectOf(call.run.key)} is not open yet`,
      );
    stay.run.holding.check();
    return await use(stay.object as KeyObject, stay);
  }

  async #opened(kind: ObjectKind, call: Call): Promise<Stay> {
    const { run } = call;
    let stay = this.#stays.get(run.key);
    for (; stay !== undefined && !stay.admits(run); stay = this.#stays.get(run.key)) {
      run.holding.check();
      await stay.close("lost");
    }
    run.holding.check();
    if (stay === undefined) {
      stay = new Stay(this.#host, kind, run.tenure.enter() as Run);
      this.#stays.set(run.key, stay);
      // The recall has come before this object, and so has not told it.
      if (run.isAborted) stay.run.holding.recall(run.holding.reason as HoldfastError);
    }
    stay.add(call);
    await stay.opened;
    return stay;
  }

  /** Runs a function with a key's object, after a claim if need be. Throws NOT_OWNER. It is given up when the object has closed. */
  async use<Result>(
    key: string,
    kind: ObjectKind,
    work: (object: KeyObject, stay: Stay, run: Run) => Result,
    despiteDrain = false,
  ): Promise<Awaited<Result>> {
    const run = await this.work.enter(key, { ...kind.lifetime, despiteDrain }, this.parts.deadline(kind));
    try {
      return await new Promise<Awaited<Result>>((resolve, reject) => {
        const cut = () =>
          reject(
            new PassingError(ErrorCode.LEASE_LOST, `the object of ${subjectOf(key)} has closed meanwhile`),
          );
        const call = { run, isFunction: true, isStream: () => false, end: ignore, cut };
        const serve = async () =>
          await this.serve(kind, call, Infinity, (object, stay) => work(object, stay, run));
        serve().then((result) => resolve(result as Awaited<Result>), reject);
      });
    } finally {
      run.exit();
    }
  }
}
