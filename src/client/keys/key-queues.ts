import { BusyMap } from "../../runtime/busy-map.js";

/** A mutex for each resume key: tasks run one at a time, in the order in which they came. */
export class KeyQueues<Key = string> {
  /** For each key that is in use: the tasks that wait. */
  readonly #waiting = new BusyMap<Key, (() => void)[]>();

  isBusy(key: Key): boolean {
    return this.#waiting.get(key) !== undefined;
  }

  async run<T>(key: Key, task: () => Promise<T>): Promise<T> {
    const queue = this.#waiting.get(key);
    if (queue === undefined) this.#waiting.set(key, []);
    else await new Promise<void>((resolve) => queue.push(resolve));
    try {
      return await task();
    } finally {
      const next = this.#waiting.get(key)?.shift();
      if (next === undefined) this.#waiting.delete(key);
      else next();
    }
  }
}
