import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { STATUS_OBJECT_NAME_NOT_FOUND } from "../../src/protocols/smb/wire/status.js";
import { VIRTUAL_IP } from "../../test/lab/addresses.js";
import type { Lab } from "../../test/lab/lab.js";
import { WITHIN_MS } from "../../test/lab/processes.js";
import { until } from "../../test/until.js";
import { holdfastAt } from "../files/in-lab.js";
import {
  FILE_CREATE,
  type SmbFile,
  type SmbPlace,
  StatusError,
  WindowsClient,
} from "../files/windows-client.js";
import { figure } from "../markdown.js";
import { throughKill } from "./clusters.js";
import { type Report, Results } from "../results.js";
import { onStorage } from "./storage.js";
import { bounded, say, secondsSince } from "./waiting.js";

const FILES = 2_000;
/** Of the opens and closes, which are not timed. */
const IN_FLIGHT = 16;
const CHECK_EVERY = 100;
const [SAMBA, HOLDFAST] = ["one Samba, connection lost", "Holdfast, node killed"];

async function forEachFile(work: (index: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const lane = async () => {
    while (next < FILES) await work(next++);
  };
  await bounded("all files are opened or closed", Promise.all(Array.from({ length: IN_FLIGHT }, lane)));
}

/** One client with many open files. */
class Holder {
  private constructor(
    private readonly place: SmbPlace,
    private client: WindowsClient,
    private readonly files: readonly SmbFile[],
  ) {}

  static async start(place: SmbPlace): Promise<Holder> {
    const client = await WindowsClient.connect(place);
    await client.makeDirectory("held");
    const files: SmbFile[] = [];
    await forEachFile(
      async (i) => (files[i] = await client.open(`held\\${i}`, { disposition: FILE_CREATE })),
    );
    return new Holder(place, client, files);
  }

  disconnect(): void {
    this.client.end();
  }

  /** Reclaims one file at a time, as Linux does. Returns the seconds until the first is back, and until all are. */
  async comeBack(beganMs: number): Promise<[first: number, all: number]> {
    await until("the connection ends", WITHIN_MS, () => !this.client.isConnected);
    let first: number | undefined;
    for (const file of this.files) {
      const result = await until(`${file.name} is back`, WITHIN_MS, () => this.#reclaim(file));
      if (result === "lost") throw new Error(`${this.place.share}: the handle of ${file.name} is lost`);
      first ??= secondsSince(beganMs);
    }
    return [first ?? Number.NaN, secondsSince(beganMs)];
  }

  async #reclaim(file: SmbFile): Promise<"back" | "lost"> {
    if (!this.client.isConnected) this.client = await WindowsClient.connect(this.place, this.client);
    try {
      await this.client.reclaim(file);
      return "back";
    } catch (error) {
      if (error instanceof StatusError && error.status === STATUS_OBJECT_NAME_NOT_FOUND) return "lost";
      throw error;
    }
  }

  /** A write through a reclaimed handle reaches that handle's file in `directory`. */
  async check(lab: Lab, directory: string): Promise<void> {
    for (const file of this.files.filter((_, i) => i % CHECK_EVERY === 0)) {
      const data = randomBytes(16);
      await this.client.write(file, data);
      assert.deepEqual(readFileSync(onStorage(lab, directory, file.name)), data, file.name);
    }
  }

  async end(): Promise<void> {
    await forEachFile((i) => this.client.close(this.files[i] as SmbFile));
    this.client.end();
  }
}

/** How long a client waits for all its open files: at Holdfast after a kill, at one Samba server after a lost connection. */
export async function reclaim(lab: Lab, samba: SmbPlace, rounds: number): Promise<Report> {
  const ours = await Holder.start({ ...holdfastAt(VIRTUAL_IP), isMoving: true });
  const theirs = await Holder.start(samba);
  const results = new Results();
  const add = (server: string, [first, all]: [number, number]) => {
    results.add("until the first is back", server, first);
    results.add("until all are back", server, all);
  };
  for (let round = 0; round < rounds; round++) {
    const lostMs = performance.now();
    theirs.disconnect();
    add(SAMBA, await bounded(SAMBA, theirs.comeBack(lostMs)));
    add(HOLDFAST, await throughKill(lab, (killedMs) => bounded(HOLDFAST, ours.comeBack(killedMs))));
    await theirs.check(lab, "samba");
    await ours.check(lab, "demo");
    say(`reclaim: round ${round + 1} of ${rounds}`);
  }
  await Promise.all([theirs.end(), ours.end()]);
  const columns = [
    results.spread(SAMBA, "s"),
    results.spread(HOLDFAST, "s"),
    results.ratio(HOLDFAST, SAMBA, "so many times as long"),
  ];
  return { paragraphs: [results.table(`${figure(FILES)} open files`, columns)], values: results.values };
}
