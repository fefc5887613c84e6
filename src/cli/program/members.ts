import type { Command } from "commander";
import type { CliContext } from "../context.js";
import { action, count } from "./action.js";
import { addCommand } from "./help.js";

async function changes(context: CliContext) {
  await (await import("../deploy/identity.js")).requireContextCluster(context);
  return import("../commands/change-members.js");
}

/** `members` and how the group is changed. */
export function addMembers(program: Command): void {
  const members = action(async (context) => (await import("../commands/members.js")).members(context));
  const group = addCommand(program, "members", {
    group: "Maintain",
    does: "List, add or remove Raft members",
    globals: "query",
  }).action(members);
  addCommand(group, "list", {
    does: "List the members (the default)",
    examples: ["holdfast members list"],
  }).action(members);
  addCommand(group, "add <name>", {
    does: "Add a member, which gets its vote once it has caught up",
    examples: ["holdfast members add n4 --grpc 10.0.0.4:7401"],
    globals: "cluster+output",
  })
    .requiredOption("--grpc <address>", "gRPC address for its peers, host:port")
    .option("--http <address>", "address of its metrics and health checks, host:port")
    .option("--learner", "give it no vote until members promote")
    .option("--id <number>", "Raft id, never used before; implies --learner (default: the next one)")
    .action(
      action<[string, { id?: string; grpc: string; http?: string; learner?: boolean }]>(
        async (context, name, o) =>
          (await changes(context)).addMember(context, name, {
            id: o.id === undefined ? undefined : count(o.id, "--id"),
            awaitsVote: !o.learner && o.id === undefined,
            grpc: o.grpc,
            http: o.http ?? "",
          }),
      ),
    );
  addCommand(group, "update <name>", {
    does: "Change a member's addresses",
    examples: ["holdfast members update n4 --grpc 10.0.0.14:7401"],
    globals: "cluster+output",
  })
    .option("--grpc <address>", "gRPC address for its peers, host:port")
    .option("--http <address>", "address of its metrics and health checks, host:port")
    .action(
      action<[string, { grpc?: string; http?: string }]>(async (context, name, o) =>
        (await changes(context)).updateMember(context, name, o),
      ),
    );
  addCommand(group, "promote <name>", {
    does: "Make a learner a voter; rejected while it lags far behind",
    examples: ["holdfast members promote n4"],
    globals: "cluster+output",
  }).action(action<[string]>(async (context, name) => (await changes(context)).promoteMember(context, name)));
  addCommand(group, "demote <name>", {
    does: "Make a voter a learner; rejected if quorum would be lost",
    examples: ["holdfast members demote n4"],
    globals: "cluster+output",
  }).action(action<[string]>(async (context, name) => (await changes(context)).demoteMember(context, name)));
  addCommand(group, "remove <names...>", {
    does: "Remove members, one at a time; rejected if quorum would be lost",
    examples: ["holdfast members remove n4"],
    globals: "cluster+output",
  })
    .option("--ignore-missing", "skip names that are no members")
    .action(
      action<[string[], { ignoreMissing?: boolean }]>(async (context, names, o) =>
        (await changes(context)).removeMembers(context, names, o.ignoreMissing === true),
      ),
    );
  addCommand(group, "replace <name>", {
    does: "Replace a member that has lost its data directory; rejected if it is alive",
    examples: ["holdfast members replace n3"],
    globals: "cluster+output",
  }).action(action<[string]>(async (context, name) => (await changes(context)).replaceMember(context, name)));
}
