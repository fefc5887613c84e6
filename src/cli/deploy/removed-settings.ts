/** A node does not start with a setting that only an earlier release accepted. `upgrade` sees no host's files, so it asks the nodes. */
import type { StatusRow } from "../../admin/status.js";
import type { Condition } from "../../wire/conditions.js";
import { unfit } from "./this-host.js";

/** Release 0.5.0 warns of it, and only by these words. Release 0.4.0 does not tell. */
function warnsOfRemovedSetting({ code, text }: Condition): boolean {
  return code === "SETTING_IGNORED" && text.startsWith("nfs.delegations: all ");
}

/** `rows` are the nodes that have yet to be upgraded. */
export function rejectRemovedSetting(rows: readonly Pick<StatusRow, "node" | "conditions">[]): void {
  const nodes = rows
    .filter(({ conditions }) => conditions.some(warnsOfRemovedSetting))
    .map(({ node }) => node);
  if (nodes.length > 0)
    throw unfit(
      `the configuration of ${nodes.join(", ")} has nfs.delegations: all, with which the new release does not start`,
      "set it to read in node.yaml there, restart one node at a time, and run holdfast upgrade again",
    );
}
