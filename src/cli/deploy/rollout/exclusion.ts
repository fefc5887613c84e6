/** Keeps two runs of `deploy` apart, by flock(1) on the hosts. That needs no quorum, and ends with the run's connection. */
import { once } from "node:events";
import { unfit } from "../this-host.js";
import { type HostShell, ScriptFailure } from "./shell.js";

const RUN_LOCK = "/run/holdfast-deploy.lock";
/** A step outlives a run that was interrupted, so it has a lock of its own. */
const STEP_LOCK = "/run/holdfast-deploy-step.lock";
const BUSY = 75;
const HELD = "holdfast-lock-is-held";
const SIGN_OF_LIFE_MS = 10_000;

/** Waits until a step of an earlier run has ended. */
export const AWAIT_STEP = `[ ! -e ${STEP_LOCK} ] || flock --wait 900 ${STEP_LOCK} true || { echo "a step of an earlier deploy still runs" >&2; exit 1; }`;

/** The script's programs do not inherit the lock. Without the last line the shell would run the script in its own place, and unlock. */
export const asStep = (script: string): string => `(umask 077; : >>${STEP_LOCK})
exec 9<${STEP_LOCK}
flock 9
(
${script}
) 9<&-
true`;

/** The lock of an operator's machine that has fallen silent ends after two minutes. */
const HOLD = `umask 077; exec 9>>${RUN_LOCK}; flock --nonblock --conflict-exit-code ${BUSY} 9 || exit
${AWAIT_STEP}
echo ${HELD}
while [ -n "$(timeout 120 head -c 1)" ]; do :; done`;

/** The locks of one run. Runs take them in the same order, so the first host decides between two. */
export class Exclusion {
  private readonly releases: (() => void)[] = [];
  private lostAt = "";

  async lock(shell: HostShell): Promise<void> {
    const child = shell.start(HOLD);
    let [stdout, stderr] = ["", ""];
    child.stdin.on("error", () => undefined);
    child.stderr.setEncoding("utf8").on("data", (text: string) => (stderr += text));
    const held = new Promise<"held">((resolve) =>
      child.stdout.setEncoding("utf8").on("data", (text: string) => {
        if ((stdout += text).includes(HELD)) resolve("held");
      }),
    );
    const ended = once(child, "close").then(([code]) => code as number | null);
    const outcome = await Promise.race([held, ended]);
    if (outcome === BUSY)
      throw unfit(
        `another holdfast deploy is changing ${shell.name}`,
        "wait until it has ended, and run holdfast deploy again",
      );
    if (outcome !== "held") throw new ScriptFailure(shell.name, "lock the host against other runs", stderr);
    const timer = setInterval(() => child.stdin.write("."), SIGN_OF_LIFE_MS);
    void ended.then(() => (this.lostAt ||= shell.name));
    this.releases.push(() => {
      clearInterval(timer);
      child.stdin.end();
    });
  }

  assertHeld(): void {
    if (this.lostAt !== "")
      throw unfit(
        `deploy has stopped: its connection to ${this.lostAt} has ended, and with it the lock against other runs`,
        "run holdfast deploy again: it skips what is done",
      );
  }

  release(): void {
    for (const release of this.releases) release();
  }
}
