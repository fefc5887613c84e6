import { createInterface } from "node:readline";
import type { Guest, GuestJob } from "../../test/lab/guest/guest.js";
import { outputOf } from "../../test/lab/processes.js";
import { bounded } from "./waiting.js";

export const PERL = { perl: "perl" };
const PRELUDE = "use strict; use Fcntl qw(:DEFAULT :flock); use IO::Handle; $| = 1;";
const OPEN_FILES_MAX = 4_096;

/** A Perl program in a guest that answers each line of input with one line. So it is timed here, without its start. */
export class GuestProgram {
  readonly #job: GuestJob;
  readonly #lines: AsyncIterator<string>;

  constructor(guest: Guest, source: string, ...args: string[]) {
    const command = ["prlimit", `--nofile=${OPEN_FILES_MAX}`, "perl", "-e", PRELUDE + source, ...args];
    this.#job = guest.spawn(command, { timeoutMs: Infinity });
    // `ask` and `end` report it.
    this.#job.result.catch(() => {});
    this.#lines = createInterface(this.#job.stdio)[Symbol.asyncIterator]();
  }

  /** Throws with the program's last words if it has ended. */
  async ask(line = ""): Promise<string> {
    this.#job.stdio.write(`${line}\n`);
    const answer = await bounded("a program in the guest answers", this.#lines.next());
    if (answer.done) throw new Error(`a program in the guest has ended: ${(await this.#job.result).stderr}`);
    return answer.value;
  }

  async end(): Promise<void> {
    this.#job.stdio.end();
    outputOf(["perl"], await bounded("a program in the guest ends", this.#job.result));
  }
}
