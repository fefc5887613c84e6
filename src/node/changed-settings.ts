import { isDeepStrictEqual } from "node:util";
import type { v1 } from "../wire/index.js";
import { configSchema } from "./config-schema.js";
import type { NodeConfig } from "./config.js";
import { fieldsOf, isMapping } from "./schema/structure.js";
import { type Condition, condition } from "../wire/conditions.js";

/** A running node takes up the operators and the groups of keys. Shares and members have rules of their own. */
const NOT_COMPARED = [
  "tls.operators",
  "tls.keyGroups",
  "console.operators",
  "shares",
  "cluster.members",
  "cluster.join",
];

/** A warning of the fields and sections in which two configurations differ, and which a node reads only at its start. */
export function changedSettings(before: NodeConfig, after: NodeConfig): Condition[] {
  const compare = (
    schema: Parameters<typeof fieldsOf>[0],
    a: unknown,
    b: unknown,
    path: string,
  ): string[] => {
    if (NOT_COMPARED.includes(path)) return [];
    const fields = [...fieldsOf(schema)];
    if (fields.length === 0 || !isMapping(a) || !isMapping(b)) return isDeepStrictEqual(a, b) ? [] : [path];
    return fields.flatMap(([key, inner]) =>
      compare(inner, a[key], b[key], path === "" ? key : `${path}.${key}`),
    );
  };
  const changed = compare(configSchema, before, after, "");
  return changed.length === 0
    ? []
    : [
        condition(
          "RESTART_NEEDED",
          `the change of ${changed.join(", ")} takes effect when the node restarts`,
        ),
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
