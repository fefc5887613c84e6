/** A node does not start with a setting that only an earlier release accepted. So an upgrade looks for it before it stops one. */
import { parse } from "yaml";
import type { Condition } from "../../wire/conditions.js";
import { unfit } from "./this-host.js";

export function hasRemovedSetting(nodeYaml: string): boolean {
  try {
    return (parse(nodeYaml) as { nfs?: { delegations?: unknown } } | null)?.nfs?.delegations === "all";
  } catch {
    return false;
  }
}

/** Release 0.5.0 warns of it, and only by these words. Release 0.4.0 does not tell. */
export function warnsOfRemovedSetting({ code, text }: Condition): boolean {
  return code === "SETTING_IGNORED" && text.startsWith("nfs.delegations: all ");
}

/** Throws if there are any `nodes`. `then` says how to go on once their files are corrected. */
export function rejectRemovedSetting(nodes: readonly string[], then: string): void {
  if (nodes.length > 0)
    throw unfit(
      `the configuration of ${nodes.join(", ")} has nfs.delegations: all, with which the new release does not start`,
      `set it to read in node.yaml there, ${then}`,
    );
}
