import { type Command, Option } from "commander";
import type { TransferOptions } from "../commands/transfer.js";
import { action, yesToHarms } from "./action.js";
import { addCommand } from "./help.js";

const operations = () => import("../commands/operations.js");
const schedule = () => import("../commands/schedule.js");
const transfers = () => import("../commands/transfer.js");

const reason = () => new Option("--reason <text>", "reason, for the event log").default("", "none");

/** Which nodes get sessions, and who leads. */
export function addSchedule(program: Command): void {
  addCommand(program, "cordon <node>", {
    group: "Maintain",
    does: "Stop placing new sessions on a node",
    examples: ["holdfast cordon n2 --reason 'disk replacement'"],
    globals: "cluster+output",
  })
    .addOption(reason())
    .addOption(yesToHarms())
    .action(
      action<[string, { reason: string; yes?: boolean }]>(async (context, node, o) =>
        (await schedule()).cordon(context, node, true, o),
      ),
    );
  addCommand(program, "uncordon <node>", {
    group: "Maintain",
    does: "Allow new sessions on a node again",
    examples: ["holdfast uncordon n2"],
    globals: "cluster+output",
  })
    .addOption(reason())
    .action(
      action<[string, { reason: string }]>(async (context, node, o) =>
        (await schedule()).cordon(context, node, false, o),
      ),
    );
  addCommand(program, "pause", {
    group: "Maintain",
    does: "Suspend failovers for a limited time, as during network maintenance",
    examples: ["holdfast pause --for 15m --reason 'switch upgrade'"],
    globals: "cluster+output",
  })
    .option("--for <duration>", "how long, at most 24h", "30m")
    .addOption(reason())
    .action(
      action<[{ for: string; reason: string }]>(async (context, o) =>
        (await schedule()).pauseTakeovers(context, o.for, o.reason),
      ),
    );
  addCommand(program, "resume", {
    group: "Maintain",
    does: "Resume failovers after a pause",
    examples: ["holdfast resume"],
    globals: "cluster+output",
  }).action(action(async (context) => (await schedule()).resumeTakeovers(context)));
  const leader = addCommand(program, "leader", {
    group: "Maintain",
    does: "Manage Raft leadership",
    globals: "cluster+output",
  });
  addCommand(leader, "move", {
    does: "Transfer Raft leadership to another member",
    examples: ["holdfast leader move --to n2"],
  })
    .addOption(new Option("--to <member>", "new leader").default("", "the most up to date"))
    .addOption(reason())
    .action(
      action<[{ to: string; reason: string }]>(async (context, o) =>
        (await schedule()).moveLeader(context, o.to, o.reason),
      ),
    );
}

/** `transfer` and `drain`. */
export function addMoves(program: Command): void {
  const move = (command: Command) =>
    command
      .option("--to <node>", "target node (default: chosen by the placement rule)")
      .option("--dry-run", "show the plan, its obstacles and its hash; change nothing")
      .option("--apply-plan <hash>", "proceed only if the plan still has this hash; else exit 5")
      .option("--force", "revoke the lease of an owner that does not respond; requires --reason")
      .option("--async", "print the operation's id and do not wait")
      .addOption(reason())
      .addOption(yesToHarms());
  move(
    addCommand(program, "transfer", {
      group: "Maintain",
      does: "Move sessions or resume keys to another node, or a named lock to its next waiter",
      examples: [
        "holdfast transfer --node n1 --to n2 --dry-run",
        "holdfast transfer --share demo --to n3",
        "holdfast transfer --lock leader",
      ],
      globals: "cluster+output",
    }),
  )
    .option("--session <id>", "move this session")
    .option("--handle <id>", "move only this handle, with its locks")
    .option("--share <name>", "move all sessions with handles in this share")
    .option("--key <key>", "move this resume key")
    .option("--lock <name>", "ask the holder of this named lock to release it for its next waiter")
    .option("--node <name>", "move all sessions of this node, or all keys of this file server")
    .option("--expect-owner <node>", "proceed only if this node is the owner; else exit 5")
    .option("--expect-epoch <epoch>", "proceed only at this epoch; else exit 5")
    .action(action<[TransferOptions]>(async (context, o) => (await transfers()).transfer(context, o)));
  move(
    addCommand(program, "drain <node>", {
      group: "Maintain",
      does: "Cordon a node and move all its sessions or keys away",
      examples: ["holdfast drain n2 --reason 'kernel upgrade'"],
      globals: "cluster+output",
    }),
  ).action(
    action<[string, TransferOptions]>(async (context, node, o) =>
      (await transfers()).transfer(context, { ...o, node }, true),
    ),
  );
}

/** `ops`: what became of them. */
export function addOperations(program: Command): void {
  const ops = addCommand(program, "ops", {
    group: "Maintain",
    does: "List, wait for or cancel transfers and drains",
    globals: "query",
  });
  addCommand(
    ops,
    "list",
    {
      does: "List recent operations",
      examples: ["holdfast ops list"],
    },
    { isDefault: true },
  ).action(action(async (context) => (await operations()).listOps(context)));
  addCommand(ops, "show <id>", {
    does: "Show an operation, session by session",
    examples: ["holdfast ops show 42"],
  }).action(
    action<[string]>(async (context, id) => {
      const { findOperation, showOperation } = await operations();
      return showOperation(context, await findOperation(context, id));
    }),
  );
  addCommand(ops, "wait <id>", {
    does: "Wait for an operation to end; the exit code is its outcome",
    examples: ["holdfast ops wait 42 --timeout 5m"],
  }).action(action<[string]>(async (context, id) => (await operations()).waitForOperation(context, id)));
  addCommand(ops, "cancel <id>", {
    does: "Cancel an operation; sessions already moved stay moved",
    examples: ["holdfast ops cancel 42"],
    globals: "cluster+output",
  }).action(action<[string]>(async (context, id) => (await transfers()).cancelOperation(context, id)));
}
