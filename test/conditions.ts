import { type Condition, lineOf, type Severity } from "../src/wire/conditions.js";

/** Conditions as the lines that `status` has of them: all, or those of one severity. */
export function linesOf(conditions: readonly Condition[] = [], only?: Severity): string[] {
  return conditions.filter(({ severity }) => only === undefined || severity === only).map(lineOf);
}
