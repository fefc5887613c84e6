import { isDeepStrictEqual } from "node:util";
import type { v1 } from "../wire/index.js";
import { configSchema, reloaded } from "./config-schema.js";
import type { NodeConfig } from "./config.js";
import { fieldsOf, isMapping } from "./schema/structure.js";
import { type Condition, condition } from "../wire/conditions.js";

type Schema = Parameters<typeof fieldsOf>[0];

/** Shares have `TAKES_EFFECT`, and members `changedMembers`. Only a node without state reads `cluster.join` and `cluster.joiners`. */
const WITH_OWN_RULES = ["shares", "cluster.members", "cluster.join", "cluster.joiners"];

/**
 * `running` with the fields of `written` that a node takes up. A section that has come or gone stays as it is: `tls` or `console` is
 * served until the next start, and must not be open to all meanwhile.
 */
export function withReloaded(running: NodeConfig, written: NodeConfig): NodeConfig {
  const merge = (schema: Schema, a: unknown, b: unknown): unknown => {
    if (reloaded.has(schema)) return b;
    const fields = [...fieldsOf(schema)];
    if (fields.length === 0 || !isMapping(a) || !isMapping(b)) return a;
    const merged = fields.map(([key, inner]) => [key, merge(inner, a[key], b[key])]);
    return Object.fromEntries(merged.filter(([, value]) => value !== undefined));
  };
  return { ...running, ...(merge(configSchema, running, written) as NodeConfig) };
}

/** A warning of the fields and sections in which the file differs from what is in force. */
export function changedSettings(running: NodeConfig, written: NodeConfig): Condition[] {
  const compare = (schema: Schema, a: unknown, b: unknown, path: string): string[] => {
    if (WITH_OWN_RULES.includes(path)) return [];
    const fields = [...fieldsOf(schema)];
    if (fields.length === 0 || !isMapping(a) || !isMapping(b)) return isDeepStrictEqual(a, b) ? [] : [path];
    return fields.flatMap(([key, inner]) =>
      compare(inner, a[key], b[key], path === "" ? key : `${path}.${key}`),
    );
  };
  const changed = compare(configSchema, running, written, "");
  if (changed.length === 0) return [];
  return [
    condition("RESTART_NEEDED", `the change of ${changed.join(", ")} takes effect when the node restarts`),
  ];
}

/** A warning of members that were added, removed or moved in the file, unless the cluster has them so. */
export function changedMembers(
  before: NodeConfig,
  after: NodeConfig,
  inCluster: readonly v1.IMemberRecord[],
): Condition[] {
  const entryOf = ({ cluster }: NodeConfig, name: string) =>
    cluster.members.find((each) => each.name === name);
  const names = new Set([before, after].flatMap(({ cluster }) => cluster.members.map(({ name }) => name)));
  const changed = [...names].filter((name) => {
    const entry = entryOf(after, name);
    const records = inCluster.filter((record) => record.name === name);
    if (isDeepStrictEqual(entryOf(before, name), entry)) return false;
    if (entry === undefined) return records.length > 0;
    return !records.some(({ raftId, grpcAddress }) => raftId === entry.raftId && grpcAddress === entry.grpc);
  });
  if (changed.length === 0) return [];
  return [
    condition(
      "SETTING_IGNORED",
      `the change of ${changed.join(", ")} in cluster.members does not change the members of the running cluster`,
      "",
      "holdfast members",
    ),
  ];
}
