import type { Command } from "commander";
import { action } from "./action.js";
import { addCommand } from "./help.js";

/** `domain`: the Active Directory domain of this host. */
export function addDomain(program: Command): void {
  const domain = addCommand(program, "domain", {
    group: "Files and users",
    does: "Show users and groups of an Active Directory domain",
    globals: "output",
  });
  addCommand(domain, "sid <name>", {
    does: "Print a user or group as a share's users list it, or the name of a SID",
    examples: ["holdfast domain sid staff"],
    notes: "Asks this host's winbind; needs no cluster.",
  }).action(
    action<[string]>(async (context, name) => (await import("../commands/domain.js")).showSid(context, name)),
  );
}
