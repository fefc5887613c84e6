import { FILE_CREATE, type SmbPlace, WindowsClient } from "../files/windows-client.js";
import { DATA, type Step, STEPS } from "../files/windows.js";
import { bounded, secondsSince } from "./waiting.js";

let directories = 0;

/** A client that works in a directory of its own, one request at a time. */
export class Worker {
  /** Its files, the one that it has left alone longest first. */
  readonly names: string[] = [];
  readonly directory = `worker-${directories++}`;
  #count = 0;

  private constructor(readonly client: WindowsClient) {}

  static async start(place: SmbPlace): Promise<Worker> {
    const worker = new Worker(await WindowsClient.connect(place));
    await worker.client.makeDirectory(worker.directory);
    return worker;
  }

  /** Makes files in the quickest way, until it has so many. */
  async fill(count: number): Promise<void> {
    while (this.names.length < count) {
      const file = await this.client.openPlain(this.#newName(), FILE_CREATE);
      await this.client.write(file, DATA);
      await this.client.close(file);
      this.names.push(file.name);
    }
  }

  /** Does the step to one file. False: there is none left. */
  async do(step: Step): Promise<boolean> {
    const name = step === "create, write 4 KB, close" ? this.#newName() : this.names.shift();
    if (name === undefined) return false;
    if (step === "delete") {
      await this.client.delete(name);
    } else if (step === "rename") {
      const to = this.#newName();
      await this.client.rename(name, to);
      this.names.push(to);
    } else {
      await STEPS[step](this.client, name);
      this.names.push(name);
    }
    return true;
  }

  #newName(): string {
    return `${this.directory}\\file-${this.#count++}`;
  }
}

/** Starts workers at these places in turn. */
export function startWorkers(places: readonly SmbPlace[], count: number): Promise<Worker[]> {
  const start = (_: unknown, i: number) => Worker.start(places[i % places.length] as SmbPlace);
  return bounded("clients connect", Promise.all(Array.from({ length: count }, start)));
}

/** Files a second, of all workers together. Servers differ by a factor of twenty, so each gets a time and not a number of files. */
export async function rateOf(workers: readonly Worker[], step: Step, seconds: number): Promise<number> {
  const began = performance.now();
  let files = 0;
  let isExhausted = false;
  const work = async (worker: Worker) => {
    while (!isExhausted && secondsSince(began) < seconds)
      if (await worker.do(step)) files++;
      else isExhausted = true;
  };
  await bounded(step, Promise.all(workers.map(work)));
  return files / secondsSince(began);
}
