import type { Runtime, Timer } from "../../runtime/api.js";
import { BusyMap } from "../../runtime/busy-map.js";
import { Fifo } from "../../runtime/fifo.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { Call } from "./call.js";
import type { FileLink } from "./link.js";
import type { Links } from "./links.js";
import type { ClientSettings } from "./options.js";
import { Backoff } from "./retry.js";
import { SlotTable } from "./slots.js";

/** Payload bytes on the wire at once; the next call waits: bounds memory, and no ping queues behind data. */
const BYTES_IN_FLIGHT_MAX = 12 * 1024 * 1024;
const PAUSE_FIRST_MS = 20;
const PAUSE_MAX_MS = 500;

/** The side that knows what calls are about. */
export interface QueueOwner {
  /** What is sent for a call whose turn has come; null: it has ended, or gone another way. */
  frameOf(call: Call): v1.IFileRequest | null;
  /** The links are gone on which a call may have been, and it will be sent again. */
  linkGone(call: Call): void;
}

/** Which call is sent when, and on which link. */
export class CallQueue {
  readonly #settings: ClientSettings;
  readonly #links: Links;
  readonly #owner: QueueOwner;
  readonly #lanes = new Lanes();
  /** To be sent again in their order before anything else, as soon as there is a link. */
  #replays: Call[] = [];
  readonly #sent = new BusyMap<number, Call>();
  #sentBytes = 0;
  readonly #pauses: Pauses;
  #slots = new SlotTable(0);
  #flowing = false;

  constructor(runtime: Runtime, settings: ClientSettings, links: Links, owner: QueueOwner) {
    this.#settings = settings;
    this.#links = links;
    this.#owner = owner;
    this.#pauses = new Pauses(runtime, (call) => this.again(call));
  }

  /** The session was granted with this many slots. */
  begin(slots: number): void {
    this.#slots = new SlotTable(slots);
  }

  get blockingMax(): number {
    return this.#slots.blockingMax;
  }

  add(call: Call): void {
    this.#lanes.add(call);
    this.pump();
  }

  /** Sends a call again, at once if there is a link. */
  again(call: Call): void {
    call.stage = "queued";
    if (call.spec.mutating && call.slot === null) this.#lanes.add(call);
    else if (this.#flowing) return this.#send(call);
    else this.#replays.push(call);
    this.pump();
  }

  /** Sends it again after at least so many milliseconds. */
  pause(call: Call, atLeastMs: number): void {
    this.#pauses.begin(call, atLeastMs);
  }

  /** Ends its pause, if it is in one. */
  hurry(call: Call): void {
    if (this.#pauses.end(call)) this.again(call);
  }

  /** Keeps it for the next link. */
  keep(call: Call): void {
    call.stage = "queued";
    this.#replays.push(call);
  }

  /** The call goes on under another id, or has ended. */
  dropId(call: Call): void {
    if (call.slot === null) return;
    this.#slots.release(call.slot, call.spec.blocking === true);
    call.slot = null;
    call.repeated = false;
  }

  /** Nothing of the call is left here. */
  forget(call: Call): void {
    this.#takeOff(call);
    this.#pauses.end(call);
    this.dropId(call);
  }

  /** The call that a response is for; it is not awaited any more. */
  answered(id: number): Call | undefined {
    const call = this.#sent.get(id);
    if (call !== undefined) this.#takeOff(call);
    return call;
  }

  /** The session is attached, with its handles: first what was unanswered, in its order, then the rest. */
  flow(): void {
    this.#flowing = true;
    // What its former node put off may be welcome here at once.
    for (const call of this.#pauses.all()) {
      if (call.lastError?.code === ErrorCode.FILE_NOT_AVAILABLE) continue;
      this.#pauses.end(call);
      call.stage = "queued";
      if (call.spec.mutating && call.slot === null) this.#lanes.add(call);
      else this.#replays.push(call);
    }
    this.#resend();
  }

  /** One link of several is gone: what was unanswered there is sent again on the others. */
  linkLost(link: FileLink): void {
    this.#unanswered((call) => call.link === link);
    if (this.#flowing) this.#resend();
  }

  /** All links are gone, and with them every answer that had not come. */
  linkDown(): void {
    this.#flowing = false;
    this.#unanswered(() => true);
  }

  /** Sends what may be sent now. */
  pump(): void {
    if (!this.#flowing) return;
    this.#lanes.drain((call) => {
      if (this.#sent.size >= this.#settings.callsInFlightMax || this.#sentBytes >= BYTES_IN_FLIGHT_MAX)
        return false;
      if (call.spec.mutating && call.slot === null) {
        if (call.spec.polling && this.#slots.isScarce) return false;
        call.slot = this.#slots.acquire(call.spec.blocking === true);
        if (call.slot === null) return false;
      }
      this.#send(call);
      return true;
    });
  }

  #send(call: Call): void {
    const frame = this.#owner.frameOf(call);
    if (frame === null) return;
    const { handle, bytes = 0 } = call.spec;
    const link = this.#links.for(handle);
    call.stage = "sent";
    call.link = link;
    link.inFlight += 1;
    link.bytesInFlight += bytes;
    if (handle !== undefined) {
      handle.link = link;
      handle.inFlight += 1;
    }
    this.#sent.set(call.id, call);
    this.#sentBytes += bytes;
    link.send(frame);
  }

  #takeOff(call: Call): void {
    if (!this.#sent.delete(call.id)) return;
    const { handle, bytes = 0 } = call.spec;
    if (handle !== undefined) handle.inFlight -= 1;
    if (call.link !== null) {
      call.link.inFlight -= 1;
      call.link.bytesInFlight -= bytes;
    }
    call.link = null;
    this.#sentBytes -= bytes;
  }

  #unanswered(which: (call: Call) => boolean): void {
    for (const call of this.#sent.values().filter(which)) {
      this.#takeOff(call);
      call.uncertain = true;
      this.keep(call);
    }
    for (const call of this.#replays) this.#owner.linkGone(call);
  }

  #resend(): void {
    const replays = this.#replays.sort((a, b) => a.id - b.id);
    this.#replays = [];
    for (const call of replays) if (call.stage === "queued") this.#send(call);
    this.pump();
  }
}

/** The oldest call of a lane that is still wanted, left in place. */
function firstOf(lane: Fifo<Call>): Call | undefined {
  while (lane.first !== undefined && lane.first.stage !== "queued") lane.shift();
  return lane.first;
}

/**
 * Calls that have not been sent yet, in four lines, because each waits for something else: reads for nothing, mutating
 * calls for a slot, blocking and polling ones for a slot of the part that they may hold.
 */
class Lanes {
  readonly #plain = new Fifo<Call>();
  readonly #mutating = new Fifo<Call>();
  readonly #blocking = new Fifo<Call>();
  readonly #polling = new Fifo<Call>();

  add(call: Call): void {
    if (!call.spec.mutating) this.#plain.push(call);
    else if (call.spec.blocking) this.#blocking.push(call);
    else if (call.spec.polling) this.#polling.push(call);
    else this.#mutating.push(call);
  }

  /** Hands calls to `take`, oldest of each line first, until it rejects. Settled ones are dropped on the way. */
  drain(take: (call: Call) => boolean): void {
    for (const lane of [this.#plain, this.#mutating, this.#blocking, this.#polling]) {
      for (let call = firstOf(lane); call !== undefined && take(call); call = firstOf(lane)) lane.shift();
    }
  }
}

/** Calls that wait a while before they are sent again, each of them longer than the time before. */
export class Pauses {
  readonly #runtime: Runtime;
  readonly #over: (call: Call) => void;
  readonly #timers = new Map<Call, Timer>();

  /** `over`: the pause of a call has passed, and it was not ended before. */
  constructor(runtime: Runtime, over: (call: Call) => void) {
    this.#runtime = runtime;
    this.#over = over;
  }

  /** A call waits, for at least so many milliseconds. */
  begin(call: Call, atLeastMs: number): void {
    call.backoff ??= new Backoff(this.#runtime.random, PAUSE_FIRST_MS, PAUSE_MAX_MS);
    this.end(call);
    call.stage = "pausing";
    const timer = this.#runtime.scheduler.after(Math.max(atLeastMs, call.backoff.next()), () => {
      this.#timers.delete(call);
      this.#over(call);
    });
    this.#timers.set(call, timer);
  }

  /** Ends the pause of a call, if it is in one; tells whether it was. A timer left behind would cut its next pause short. */
  end(call: Call): boolean {
    this.#timers.get(call)?.cancel();
    return this.#timers.delete(call);
  }

  /** All that wait now; ending some of them does not change this list. */
  all(): readonly Call[] {
    return [...this.#timers.keys()];
  }
}
