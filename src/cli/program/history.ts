import type { Command } from "commander";
import { parseSince } from "../since.js";
import { action, collect, atLeastOne } from "./action.js";
import { addCommand } from "./help.js";

const records = () => import("../commands/failovers.js");

/** `failovers`: the records. */
export function addFailovers(program: Command): void {
  const record = addCommand(program, "failovers", {
    group: "Inspect",
    does: "Show past failovers and transfers, with their phases",
    globals: "query",
  });
  addCommand(
    record,
    "list",
    {
      does: "List recent failovers and transfers",
      examples: ["holdfast failovers list"],
    },
    { isDefault: true },
  ).action(action(async (context) => (await records()).failovers(context)));
  addCommand(record, "show <id>", {
    does: "Show one failover or transfer",
    examples: ["holdfast failovers show 42"],
  }).action(action<[string]>(async (context, id) => (await records()).failovers(context, id)));
}

/** `events`. */
export function addEvents(program: Command): void {
  addCommand(program, "events", {
    group: "Inspect",
    does: "Show the events of all nodes, in revision order",
    examples: ["holdfast events --since 10m", "holdfast events --follow --all"],
    globals: "cluster+output",
  })
    .option("--since <when>", "a revision, 10m, 20:15 or 2026-12-18T20:15")
    .option("-f, --follow", "keep printing new events")
    .option("--kind <kinds>", "only these kinds, comma-separated", collect)
    .option("--all", "all kinds, including clients' opens and closes")
    .option("--limit <n>", "maximum number of events", "1000")
    .action(
      action<[{ since?: string; follow?: boolean; kind?: string[]; all?: boolean; limit: string }]>(
        async (context, options) =>
          (await import("../commands/events.js")).events(context, {
            ...(options.since === undefined ? {} : { since: parseSince(options.since, Date.now()) }),
            follow: options.follow ?? false,
            all: options.all ?? false,
            kinds:
              options.kind
                ?.join()
                .split(",")
                .filter((each) => each !== "") ?? [],
            limit: atLeastOne(options.limit, "--limit"),
          }),
      ),
    );
}

/** `explain`. */
export function addExplain(program: Command): void {
  addCommand(program, "explain <what> [id]", {
    group: "Inspect",
    does: "Explain the state of a session, handle, resume key, lock, node or the leader, or an error code",
    examples: ["holdfast explain node n3", "holdfast explain leader", "holdfast explain SHARING_VIOLATION"],
    globals: "query",
  })
    .option("--entries", "also show the entries of a resume key")
    .action(
      action<[string, string | undefined, { entries?: boolean }]>(async (context, what, id, o) =>
        (await import("../commands/explain.js")).explain(context, what, id, o.entries),
      ),
    );
}
