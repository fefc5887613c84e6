import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { GuardOrder } from "./guard-main.js";
import { Job } from "./job.js";

const PROGRAM = fileURLToPath(new URL("guard-main.js", import.meta.url));

/** The process that ends the job if `holdfast lock` is killed or stopped. It is the lock's watchdog too. */
export class Guard {
  readonly job = new Job(`HOLDFAST_JOB_${randomBytes(8).toString("hex")}`);
  private readonly child = spawn(process.execPath, [PROGRAM, this.job.marker], {
    stdio: ["pipe", "pipe", "ignore"],
    detached: true,
  });
  private readonly hasStarted = Promise.race([
    once(this.child.stdout, "data").then(() => true),
    once(this.child, "exit").then(() => false),
  ]).catch(() => false);

  constructor() {
    // Without its guard, this process still ends the job in time.
    this.child.stdin.on("error", () => {});
  }

  async ready(): Promise<void> {
    if (await this.hasStarted) return;
    const text = `${PROGRAM}, which guards the command, did not start; nothing was run`;
    throw new HoldfastError(ErrorCode.INTERNAL, text);
  }

  tell(order: GuardOrder): void {
    this.child.stdin.write(`${JSON.stringify(order)}\n`);
  }

  close(): void {
    this.child.kill("SIGKILL");
  }
}
