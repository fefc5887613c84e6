import type { Command } from "commander";
import { action } from "./action.js";
import { addCommand } from "./help.js";

const commands = () => import("../commands/addresses.js");
const DRY_RUN = ["--dry-run", "show what would move, and change nothing"] as const;

/** `addresses` and how they are moved. */
export function addAddresses(program: Command): void {
  const list = action(async (context) => (await commands()).listAddresses(context));
  const group = addCommand(program, "addresses", {
    group: "Maintain",
    does: "List, move or balance the virtual IPs",
    globals: "cluster+output",
  }).action(list);
  addCommand(group, "list", {
    does: "List the virtual IPs with their hosts and connections (the default)",
    examples: ["holdfast addresses list"],
  }).action(list);
  addCommand(group, "move <ip>", {
    does: "Move a virtual IP with its clients, whose files stay open",
    examples: ["holdfast addresses move 10.77.0.11 --to n3"],
  })
    .requiredOption("--to <node>", "the node that gets it")
    .option(...DRY_RUN)
    .action(
      action<[string, { to: string; dryRun?: boolean }]>(async (context, address, { to, dryRun = false }) =>
        (await commands()).moveAddresses(context, { address, to, dryRun }),
      ),
    );
  addCommand(group, "balance", {
    does: "Move virtual IPs until they are spread evenly",
    examples: ["holdfast addresses balance --dry-run"],
  })
    .option(...DRY_RUN)
    .action(
      action<[{ dryRun?: boolean }]>(async (context, { dryRun = false }) =>
        (await commands()).moveAddresses(context, { balance: true, dryRun }),
      ),
    );
}
