import type { Command } from "commander";
import type { LockCommandOptions } from "../commands/lock.js";
import { action } from "./action.js";
import { addCommand } from "./help.js";

const HELP = `The command gets a fencing token in HOLDFAST_TOKEN, a number that increases with
each holder. Storage that rejects smaller tokens is safe from a former holder
that was suspended and resumes.

The lock is kept until the command and its children have ended.

Exit codes: the command's own; 124 timed out waiting for the lock; 4 the cluster
is unavailable, or the lock was lost and the command was killed; 126 and 127 the
command cannot be run.`;

/** `lock`. */
export function addLock(program: Command): void {
  addCommand(program, "lock <name> [command...]", {
    group: "Files and users",
    does: "Run a command while holding a cluster-wide lock",
    examples: ["holdfast lock backup --wait 1m -- ./backup.sh"],
    globals: "cluster",
    notes: HELP,
  })
    .usage("[options] <name> -- <command> [arguments...]")
    .option(
      "--wait <duration>",
      "how long to wait for the lock, 0 does not wait (default: --timeout if given, or no limit)",
    )
    .option("--min-hold <duration>", "keep the lock for at least so long, also if the command ends sooner")
    .option("--shared", "take a shared lock")
    .option("--life <duration>", "how long the lock survives without a keepalive", "30s")
    .option("--share <name>", "take this share's lock of that name, which is another than the cluster's")
    .action(
      action<[string, string[], LockCommandOptions]>(async (context, name, command, o) =>
        (await import("../commands/lock.js")).lockAndRun(context, name, command, { ...program.opts(), ...o }),
      ),
    );
}
