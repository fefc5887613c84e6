import { BusyMap } from "../runtime/busy-map.js";
import { FairQueue } from "../runtime/fair-queue.js";
import { limits } from "../wire/limits.js";
import type { Sender } from "./api.js";

/** A client with no more than this in flight is no cause of a queue, and does not wait for its turn. */
const LIGHT_BYTES = 16 * 1024;
/** Light clients may be thousands, so they too take turns once so many windows are in flight. That is more than the largest command. */
const LIGHT_WINDOWS = 12;

export interface ClientCommand {
  readonly command: Uint8Array;
  readonly sender: Sender;
  /** Its length, and the bytes of the state that it makes the members write or send. It counts with these in the window. */
  readonly loadBytes: number;
}

/** What a command holds in memory. */
const costOf = ({ command }: ClientCommand): number => command.length + limits.callOverheadBytes;

/**
 * Keeps the log's queue short. A member has one window of its clients' commands in flight, and the rest wait here, where the clients
 * take turns. So whatever enters the log, and each message between members, waits behind at most one window for each member.
 * A client's commands keep their order.
 */
export class Admission<T extends ClientCommand> {
  readonly #waiting = new FairQueue<T>();
  /** By client, the cost of its commands that wait or are in flight. */
  readonly #held = new BusyMap<unknown, number>();
  #heldBytes = 0;
  #inFlight = 0;
  #inFlightBytes = 0;

  /** `enter` gets each command whose turn has come. `leave` has to be called for it when it has its result. */
  constructor(private readonly enter: (one: T) => void) {}

  get waiting(): number {
    return this.#waiting.size;
  }

  /** False: too much waits already. */
  add(one: T): boolean {
    const { client } = one.sender;
    const held = (this.#held.get(client) ?? 0) + costOf(one);
    const hasQueue = this.#waiting.has(client);
    if (hasQueue && (held > limits.clientQueueBytesMax || this.#heldBytes >= limits.nodeQueueBytesMax))
      return false;
    this.#held.set(client, held);
    this.#heldBytes += costOf(one);
    const isLight = held <= LIGHT_BYTES && one.loadBytes <= LIGHT_BYTES;
    const windows = isLight ? LIGHT_WINDOWS : this.#waiting.size === 0 ? 1 : 0;
    if (!hasQueue && this.#hasRoom(windows)) this.#admit(one);
    else this.#waiting.push(client, one);
    return true;
  }

  leave(one: T): void {
    this.#inFlight--;
    this.#inFlightBytes -= one.loadBytes;
    this.#release(one);
    while (this.#waiting.size > 0 && this.#hasRoom(1)) this.#waiting.take(this.#admit);
  }

  /** Takes out the waiting commands that are not to be kept, and returns them. */
  remove(isKept: (one: T) => boolean): T[] {
    const removed = this.#waiting.remove(isKept);
    for (const one of removed) this.#release(one);
    return removed;
  }

  #hasRoom(windows: number): boolean {
    return (
      this.#inFlight < windows * limits.logWindowCommands &&
      this.#inFlightBytes < windows * limits.logWindowBytes
    );
  }

  readonly #admit = (one: T): number => {
    this.#inFlight++;
    this.#inFlightBytes += one.loadBytes;
    this.enter(one);
    return one.loadBytes + limits.callOverheadBytes;
  };

  #release(one: T): void {
    const { client } = one.sender;
    const held = (this.#held.get(client) ?? 0) - costOf(one);
    this.#heldBytes -= costOf(one);
    if (held > 0) this.#held.set(client, held);
    else this.#held.delete(client);
  }
}
