import { type Command, Option } from "commander";
import type { ListFilters } from "../commands/filters.js";
import type { KeyFilters } from "../commands/keys.js";
import type { CliContext } from "../context.js";
import { action, atLeastOne } from "./action.js";
import { addCommand } from "./help.js";
import type { NowOptions } from "../now.js";

type Run = (context: CliContext, filters: ListFilters) => Promise<number>;

/** `status`, and what is at which node. */
export function addLists(program: Command): void {
  addCommand(program, "status", {
    group: "Inspect",
    does: "Show each node's role, health and lag; the exit code gives the cluster's health",
    examples: ["holdfast status", "holdfast status -o wide --watch"],
    globals: "cluster+output",
  })
    .option("-w, --watch [seconds]", "refresh until Ctrl-C")
    .action(
      action<[{ watch?: string | true }]>(async (context, { watch }) => {
        const { status, watchStatus } = await import("../commands/status.js");
        return watch === undefined
          ? status(context)
          : watchStatus(context, 1_000 * (watch === true ? 2 : atLeastOne(watch, "--watch")));
      }),
    );
  const list = (name: string, does: string, load: () => Promise<Run>) =>
    addCommand(program, name, {
      group: "Inspect",
      does,
      examples: [`holdfast ${name}`, `holdfast ${name} --node n1 -o json`],
      globals: "query",
    })
      .addOption(new Option("--node <name>", "only what this node owns"))
      .action(action<[ListFilters]>(async (context, filters) => (await load())(context, filters)));
  const nodes = list(
    "nodes",
    "List the file nodes with their status and load",
    async () => (await import("../commands/nodes.js")).nodes,
  );
  addCommand(nodes, "remove <server>", {
    does: "Remove a file server of your own that is gone for good",
    examples: ["holdfast nodes remove kv-a"],
    globals: "cluster+output",
  })
    .option("--drop-keys", "delete its resume keys that no server has taken over")
    .action(
      action<[string, { dropKeys?: boolean }]>(async (context, server, o) =>
        (await import("../commands/keys.js")).removeServer(context, server, o.dropKeys ?? false),
      ),
    );
  const keys = list(
    "keys",
    "List resume keys with their owner and epoch",
    async () => (await import("../commands/keys.js")).keys,
  )
    .option("--group <group>", "only of the file servers in this group")
    .option("--prefix <text>", "only keys that begin with this")
    .option("--show-state", "show each key's state")
    .option("--entries", "list the entries of the keys instead")
    .option("--unresolved", "only keys with an intent that their server cannot resolve");
  addCommand(keys, "remove [key]", {
    does: "Show a resume key, or those that the options select, and delete them",
    examples: ["holdfast keys remove counters/c", "holdfast keys remove --prefix payments/ --yes"],
    globals: "cluster+output",
  })
    .option("--node <name>", "the keys of this server")
    .option("--group <group>", "the keys of this group")
    .option("--prefix <text>", "the keys that begin with this")
    .option("--now", "do not wait for a living owner to let go: two may overlap; requires --reason")
    .option("--reason <text>", "reason, for the event log")
    .option("--yes", "do not ask for confirmation")
    .action(
      action<[string | undefined, KeyFilters]>(async (context, key, o) =>
        (await import("../commands/keys.js")).removeKeys(context, key, { ...keys.opts<KeyFilters>(), ...o }),
      ),
    );
  addCommand(keys, "drop-intent <key>", {
    does: "Remove the intent that blocks a resume key; its request counts as not done",
    examples: ["holdfast keys drop-intent counters/c"],
    globals: "cluster+output",
  }).action(
    action<[string]>(async (context, key) => (await import("../commands/keys.js")).dropIntent(context, key)),
  );
  list(
    "sessions",
    "List sessions with their owner, epoch and state",
    async () => (await import("../commands/sessions.js")).sessions,
  ).option("--session <id>", "only this session");
  const handles = list(
    "handles",
    "List open handles, or close one",
    async () => (await import("../commands/handles.js")).handles,
  )
    .option("--session <id>", "only of this session")
    .option("--share <name>", "only in this share")
    .option("--path <path>", "only at or below [SHARE:/]PATH")
    .option("--all", "include closed handles that are kept for retries");
  addCommand(handles, "close <handle>", {
    does: "Close a handle, or revoke the holder of a named lock, given its id or a prefix of it",
    examples: ["holdfast handles close 3fa85f64 --reason 'left open overnight'"],
    globals: "cluster+output",
  })
    .option("--now", "do not wait for a lock's holder to let go: two may overlap; requires --reason")
    .option("--reason <text>", "reason, for the event log and the client", "")
    .action(
      action<[string, NowOptions]>(async (context, handle, o) =>
        (await import("../commands/close-handle.js")).closeHandle(context, handle, o),
      ),
    );
  list(
    "locks",
    "List named locks and byte-range locks",
    async () => (await import("../commands/handles.js")).locks,
  )
    .option("--session <id>", "only of this session")
    .option("--share <name>", "only in this share")
    .option("--path <path>", "only at or below [SHARE:/]PATH");
}
