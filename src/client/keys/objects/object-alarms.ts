import { BoundedMap } from "../../../runtime/bounded-map.js";
import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { KEPT } from "../../../wire/key-entries.js";
import { usesKeysService } from "../../../wire/server-record.js";
import { Agenda } from "../agenda.js";
import { hasCode, type OwnedKey } from "../key-commands.js";
import { serversOf } from "../servers-of.js";
import type { ServerParts } from "../key-server.js";
import type { Run } from "../key-tenure.js";
import type { KeyWork } from "../key-work.js";
import type { KeyObject, ObjectKey } from "./object-api.js";
import type { ObjectKind, Stay } from "./object-stay.js";
import type { ObjectTable } from "./object-table.js";

/** The pause before a function is called again. It doubles with each failure in a row. */
const [PAUSE_FIRST_MS, PAUSE_MAX_MS] = [1_000, 30_000];
/** Keys of which a server remembers how often it has had no function for them. */
const STRAYS_MAX = 10_000;

const pauseAfter = (failures: number) => Math.min(PAUSE_MAX_MS, PAUSE_FIRST_MS * 2 ** failures);

interface Alarm {
  readonly key: string;
  epoch: number;
  /** On the wall clock. It may be earlier than the key's alarm, but never later. Zero: none. */
  atMs: number;
  scheduledMs: number;
  isRinging: boolean;
  /** How often it was noted. */
  notes: number;
  failures: number;
}

/** Wakes the keys of a server whose alarm is due. A kept task is a key whose alarm stays due. */
export class ObjectAlarms {
  readonly #alarms = new Map<string, Alarm>();
  readonly #strays = new BoundedMap<string, number>(STRAYS_MAX);
  readonly #agenda: Agenda<Alarm>;

  constructor(
    private readonly parts: ServerParts,
    private readonly work: KeyWork,
    private readonly table: ObjectTable,
    /** Undefined: this server has no function for the key. */
    private readonly kindFor: (key: string, isKept: boolean) => ObjectKind | undefined,
  ) {
    const { clock, scheduler } = parts.runtime;
    this.#agenda = new Agenda(
      scheduler,
      () => clock.wallMs(),
      (alarm) => void this.#onDue(alarm),
    );
  }

  /** A record may be older than this server's own commits. So only an exact note can put an alarm off. */
  note({ key, epoch }: OwnedKey, atMs: number, isExact: boolean): void {
    let alarm = this.#alarms.get(key);
    if (epoch < (alarm?.epoch ?? 0) || (atMs === 0 && !(alarm && isExact)) || this.parts.state() !== "open")
      return;
    alarm ??= { key, epoch, atMs, scheduledMs: Infinity, isRinging: false, notes: 0, failures: 0 };
    alarm.atMs = isExact || alarm.atMs === 0 || epoch > alarm.epoch ? atMs : Math.min(alarm.atMs, atMs);
    alarm.epoch = epoch;
    alarm.notes++;
    this.#alarms.set(key, alarm);
    this.#schedule(alarm, 0);
  }

  /** This epoch of the key is over. */
  forget(owned: OwnedKey): void {
    this.note(owned, 0, true);
  }

  close(): void {
    this.#agenda.clear();
  }

  #schedule(alarm: Alarm, pauseMs: number): void {
    if (alarm.isRinging || this.parts.state() !== "open") return;
    const { clock } = this.parts.runtime;
    if (alarm.atMs !== 0) return this.#agenda.schedule(alarm, Math.max(alarm.atMs, clock.wallMs() + pauseMs));
    this.#agenda.forget(alarm);
    this.#alarms.delete(alarm.key);
  }

  async #onDue(alarm: Alarm): Promise<void> {
    const isDue = alarm.atMs !== 0 && alarm.atMs <= this.parts.runtime.clock.wallMs();
    if (alarm.isRinging || this.#alarms.get(alarm.key) !== alarm || this.parts.state() !== "open") return;
    if (!isDue) return this.#schedule(alarm, 0);
    const kind = this.kindFor(alarm.key, alarm.atMs === KEPT);
    if (kind === undefined) return this.#passOn(alarm);
    alarm.isRinging = true;
    const pauseMs = await this.#attempt(alarm, kind);
    alarm.isRinging = false;
    this.#schedule(alarm, pauseMs);
  }

  /** Returns the pause before the next attempt, if the alarm is still set then. */
  async #attempt(alarm: Alarm, kind: ObjectKind): Promise<number> {
    const { notes } = alarm;
    let used: Stay | undefined;
    try {
      await this.table.use(alarm.key, kind, (object, stay, run) =>
        this.#ring(kind, object, (used = stay), run),
      );
      alarm.failures = 0;
      return alarm.atMs === KEPT ? PAUSE_FIRST_MS : 0;
    } catch (error) {
      // What fails because the object closes, or because the cluster is in trouble, is no fault of the program.
      if (used ? used.run.isAborted : error instanceof HoldfastError && !LASTING.has(error.code)) {
        if (!used && hasCode(error, ErrorCode.NOT_OWNER) && alarm.notes === notes) alarm.atMs = 0;
        return PAUSE_FIRST_MS;
      }
      kind.onError(error);
      return pauseAfter(alarm.failures++);
    }
  }

  async #ring(
    { work = untilClosed, onError }: ObjectKind,
    object: KeyObject,
    stay: Stay,
    run: Run,
  ): Promise<void> {
    const { storage } = stay;
    // An alarm that is being replaced must not ring.
    while (storage.isBusy && storage.latestAlarmMs !== storage.committedAlarmMs) await storage.settled();
    const { committedAlarmMs: atMs, alarmChanges } = storage;
    stay.run.holding.check();
    this.note(run, atMs, true);
    if (atMs === 0 || atMs > this.parts.runtime.clock.wallMs() || stay.run.isAborted) return;
    // Balancing moves a task although it runs.
    run.isBackground = atMs === KEPT;
    if (atMs === KEPT) return void (await work(stay.key));
    if (object.alarm) await object.alarm();
    else
      onError(
        new HoldfastError(
          ErrorCode.INVALID_ARGUMENT,
          `the object of ${run.holding.subject} has an alarm, but no method alarm()`,
        ),
      );
    if (storage.alarmChanges === alarmChanges) await storage.setAlarm(0);
  }

  /**
   * Any server of the group may inherit a key, but only some may have its function. This one may be about to get it, so it waits
   * first. If none has it, the key goes round ever more slowly.
   */
  async #passOn(alarm: Alarm): Promise<void> {
    const { key, epoch } = alarm;
    const { commands, server, runtime } = this.parts;
    const times = this.#strays.get(key) ?? 0;
    const hasWaited = alarm.failures++ > 0;
    this.#schedule(alarm, pauseAfter(times));
    if (!hasWaited) return;
    this.#strays.renew(key, times + 1);
    const { nodes } = await commands.query({ nodes: {} }, this.parts.deadline()).catch(() => ({ nodes: [] }));
    const peers = serversOf(nodes ?? [], server.server).filter(
      (each) => each.name !== server.server && !each.callsOnly && !usesKeysService(each),
    );
    const to = peers[runtime.random.below(peers.length || 1)]?.name;
    if (to) await this.work.recall({ key, epoch }, to);
  }
}

const untilClosed = ({ signal }: ObjectKey) =>
  new Promise((closing) => signal.addEventListener("abort", closing));

/** Errors of the library that a later attempt would meet again. */
const LASTING: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.INVALID_ARGUMENT,
  ErrorCode.LIMIT_EXCEEDED,
  ErrorCode.PERMISSION_DENIED,
]);
