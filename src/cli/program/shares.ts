import type { Command } from "commander";
import type { SettingFlags } from "../commands/shares.js";
import { action, collect, yesToHarms } from "./action.js";
import { addCommand } from "./help.js";

const commands = () => import("../commands/shares.js");

const withSettings = (command: Command) =>
  command
    .option("--users <list>", "who may use it, such as user:anna,group:staff (default: all)", collect)
    .option("--writers <list>", "which of them may write (default: all)", collect)
    .option("--networks <list>", "from where, such as 192.0.2.0/24,2001:db8::/32 (default: all)", collect)
    .option("--modes", "enforce each file's owner, group and mode")
    .option(
      "--nfs <export>",
      "export it over NFS: 'NETWORK(OPTIONS)' as in exports(5), or NETWORK=ACCOUNT; repeat for each, or give '' for none",
      collect,
    )
    .option(
      "--set <field=value>",
      "any other field of a share; an empty value restores the default",
      collect,
    );

/** `shares`: changes that are in effect on all nodes without a restart. */
export function addShares(program: Command): void {
  const shares = addCommand(program, "shares", {
    group: "Files and users",
    does: "List, add, change or remove shares, without a restart",
    globals: "cluster+output",
    notes:
      "Changes are stored in the cluster. They hide the share's entry in the nodes' configuration files,\nuntil holdfast shares reset. holdfast status names the fields that differ.",
  });
  addCommand(
    shares,
    "list",
    { does: "List the shares", examples: ["holdfast shares list"], globals: "query" },
    { isDefault: true },
  ).action(action(async (context) => (await commands()).listShares(context)));
  withSettings(
    addCommand(shares, "add <name> [path]", {
      does: "Add an existing directory below shareRoots as a share; the default path is its name",
      examples: ["holdfast shares add plans --users user:anna,user:ben --writers user:anna"],
    }),
  ).action(
    action<[string, string | undefined, SettingFlags]>(async (context, name, path, flags) =>
      (await commands()).changeShare(context, "add", name, flags, path),
    ),
  );
  withSettings(
    addCommand(shares, "set <name>", {
      does: "Change the users or other settings of a share",
      examples: [
        "holdfast shares set plans --writers user:anna,user:ben",
        "holdfast shares set plans --set encrypt=true --set hidden=true",
        "holdfast shares set home --modes --nfs '192.0.2.0/24(rw,no_root_squash)'",
        "holdfast shares set plans --nfs 192.0.2.0/24=user:anna",
        "holdfast shares set plans --users all",
      ],
    }),
  )
    .addOption(yesToHarms())
    .action(
      action<[string, SettingFlags]>(async (context, name, flags) =>
        (await commands()).changeShare(context, "set", name, flags),
      ),
    );
  addCommand(shares, "reset <name>", {
    does: "Set a share back to what the configuration file says, also a removed one",
    examples: ["holdfast shares reset plans"],
  })
    .addOption(yesToHarms())
    .action(
      action<[string, SettingFlags]>(async (context, name, flags) =>
        (await commands()).changeShare(context, "reset", name, flags),
      ),
    );
  addCommand(shares, "accept <name>", {
    does: "Serve a withheld share whose files have lost their modes or ACLs",
    examples: ["holdfast shares accept plans"],
  }).action(
    action<[string]>(async (context, name) => (await commands()).changeShare(context, "accept", name)),
  );
  addCommand(shares, "remove <name>", {
    does: "Remove a share that has no open files; its directory stays",
    examples: ["holdfast shares remove plans"],
  }).action(
    action<[string]>(async (context, name) => (await commands()).changeShare(context, "remove", name)),
  );
}
