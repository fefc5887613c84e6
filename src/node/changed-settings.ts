import { isDeepStrictEqual } from "node:util";
import { configSchema } from "./config-schema.js";
import type { NodeConfig } from "./config.js";
import { fieldsOf, isMapping } from "./schema/structure.js";

/** A running node takes up the operators. Shares have rules of their own, and members count only at a start. */
const NOT_COMPARED = ["tls.operators", "console.operators", "shares", "cluster.members", "cluster.join"];

/** The fields and sections in which two configurations differ, and which a node reads only at its start. */
export function changedSettings(before: NodeConfig, after: NodeConfig): string[] {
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
  return compare(configSchema, before, after, "");
}
