/** The groups of `holdfast run`, as `holdfast status` shows them. */
import { count } from "../wire/format.js";
import { v1 } from "../wire/index.js";
import { runFlagsOf, runsSingleApp } from "../wire/run-labels.js";
import { groupOf } from "../wire/server-record.js";
import type { Registered } from "../wire/unserved.js";

export interface AppGroup {
  readonly group: string;
  /** Those that are up. */
  readonly servers: readonly string[];
  readonly keys: number;
  /** The server that runs an app without `--key`. */
  readonly runsAt: string | null;
}

/** A group without a server that is up is left to the condition that reports its keys. */
export function appGroupsOf(registered: readonly Registered[]): AppGroup[] {
  const up = registered.filter(
    ({ node }) => node.status === v1.NodeStatus.NODE_UP && runFlagsOf(node) !== undefined,
  );
  return [...new Set(up.map(({ node }) => groupOf(node)))].sort().map((group) => {
    const own = up.filter(({ node }) => groupOf(node) === group);
    return {
      group,
      servers: own.map(({ node }) => node.name ?? "").sort(),
      keys: own.reduce((sum, { keys }) => sum + keys, 0),
      runsAt: own.find(({ node, keys }) => keys > 0 && runsSingleApp(node))?.node.name ?? null,
    };
  });
}

export function appGroupLine({ group, servers, keys, runsAt }: AppGroup): string {
  if (runsAt === null) return `app ${group}: ${count(keys, "key")} at ${servers.join(", ")}`;
  const others = servers.filter((name) => name !== runsAt);
  return `app ${group}: runs at ${runsAt}; standing by: ${others.join(", ") || "no server"}`;
}
