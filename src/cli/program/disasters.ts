import type { Command } from "commander";
import type { RestoreOptions } from "../commands/snapshot.js";
import { action, atLeastOne } from "./action.js";
import { addCommand } from "./help.js";
import type { NowOptions } from "../now.js";

// Loaded only here: it knows the cluster's state and a node's configuration, which take a fifth of a second to load.
const snapshots = () => import("../commands/snapshot.js");

/** `snapshot` and `recover`: backup and disaster recovery. */
export function addDisasters(program: Command): void {
  const snapshot = addCommand(program, "snapshot", {
    group: "Recover",
    does: "Back up and restore the cluster's state",
    globals: "output",
  });
  addCommand(snapshot, "save <file>", {
    does: "Save sessions, handles, locks and keys online; in a directory, to a new file each time",
    examples: ["holdfast snapshot save backup.snap", "holdfast snapshot save backups --keep 24"],
    globals: "query",
  })
    .option("--keep <n>", "in a directory, keep only the latest n snapshots")
    .action(
      action<[string, { keep?: string }]>(async (context, file, { keep }) => {
        const latest = keep === undefined ? undefined : atLeastOne(keep, "--keep");
        return (await snapshots()).saveSnapshot(context, file, latest);
      }),
    );
  addCommand(snapshot, "status <file>", {
    does: "Verify a snapshot and show what it contains",
    examples: ["holdfast snapshot status backup.snap"],
  }).action(action<[string]>(async (...args) => (await snapshots()).snapshotStatus(...args)));
  addCommand(snapshot, "restore <file>", {
    does: "Create the data directory of a new cluster's first node from a snapshot",
    examples: ["holdfast snapshot restore backup.snap --config node.yaml"],
  })
    .requiredOption("--config <file>", "configuration of the node, which must be stopped")
    .option("--beside", "the original cluster keeps running; this one has its own shares")
    .option("--yes", "do not ask for confirmation")
    .action(
      action<[string, RestoreOptions]>(async (...args) => (await snapshots()).restoreSnapshot(...args)),
    );
  addCommand(program, "recover", {
    group: "Recover",
    does: "Restart the cluster from this host's member after quorum is permanently lost",
    examples: ["holdfast recover --config node.yaml"],
    globals: "output",
  })
    .requiredOption("--config <file>", "configuration of the node, which must be stopped")
    .option("--yes", "do not ask for confirmation")
    .action(
      action<[{ config: string; yes?: boolean }]>(async (...args) =>
        (await import("../commands/recover.js")).recover(...args),
      ),
    );
  addCommand(program, "resume-grants", {
    group: "Recover",
    does: "Resume the grants of locks and keys after a restore or a recovery",
    examples: ["holdfast resume-grants --now --reason 'all programs were restarted'"],
    globals: "cluster+output",
  })
    .option("--now", "all former holders have stopped; if not, two may overlap. Requires --reason")
    .option("--reason <text>", "reason, for the event log")
    .action(
      action<[NowOptions]>(async (...args) =>
        (await import("../commands/schedule.js")).resumeGrants(...args),
      ),
    );
}
