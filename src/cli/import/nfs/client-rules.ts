/** Translates the rules of one export. No client may get more than it had, also where its own rule is left out. */
import { type ExportEntry, withDefaults, withoutDefaults } from "../../../wire/export-entries.js";
import { NOBODY_ID } from "../../../wire/typed-values.js";
import { networksWithout } from "../networks.js";
import type { ClientRule, Grant } from "./server-export.js";

/** A share's `nfs` for these rules. It has no entry that denies, so clients without access are cut out of later networks. */
export function entriesOfRules(
  rules: readonly ClientRule[],
  leaveOut: (clients: string, reason: string) => void,
): ExportEntry[] {
  const entries: ExportEntry[] = [];
  const [matched, denied, byName]: [string[], string[], ClientRule[]] = [[], [], []];
  for (const rule of rules) {
    const { clients, networks, grant, loss } = rule;
    if (loss !== undefined) leaveOut(clients, loss);
    if (networks === null) {
      if (grant !== null)
        leaveOut(clients, "names and netgroups are not looked up; import a copy that has addresses");
      byName.push(rule);
      continue;
    }
    const stricter = grant && byName.find((earlier) => !isAtMost(grant, earlier.grant));
    if (stricter)
      leaveOut(clients, `it may include ${stricter.clients}, which has fewer rights and no known address`);
    if (grant === null || stricter) denied.push(...networks);
    else
      for (const from of networksWithout(networks, denied))
        if (networksWithout([from], matched).length > 0) entries.push(withoutDefaults({ from, ...grant }));
    matched.push(...networks);
  }
  return entries;
}

/** Whether the rules may give some client of an entry less than the entry does. */
export function restricts(rules: readonly ClientRule[], entry: ExportEntry): boolean {
  let unmatched = [entry.from];
  for (const { networks, grant } of rules) {
    const rest = networksWithout(unmatched, networks ?? []);
    const mayMatch = networks === null ? unmatched.length > 0 : rest.join() !== unmatched.join();
    if (mayMatch && !isAtMost(entry, grant)) return true;
    unmatched = rest;
  }
  return false;
}

function isAtMost(grant: Grant, limit: Grant | null): boolean {
  if (limit === null) return false;
  const [given, most] = [withDefaults({ from: "", ...grant }), withDefaults({ from: "", ...limit })];
  if ((most.readOnly && !given.readOnly) || (most.secure && !given.secure)) return false;
  if (most.squash === "none" && given.squash !== "all") return true;
  if (given.squash === most.squash) return given.anonUid === most.anonUid && given.anonGid === most.anonGid;
  return given.squash === "all" && given.anonUid === NOBODY_ID && given.anonGid === NOBODY_ID;
}
