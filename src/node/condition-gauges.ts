import type { Meter } from "../runtime/api.js";
import { type Condition, ofNode } from "../wire/conditions.js";

/** Returns what sets a series for each condition, and removes those of conditions that have ended. */
export function conditionGauges(meter: Meter, node: string): (conditions: readonly Condition[]) => void {
  let shown: Record<string, string>[] = [];
  return (conditions) => {
    for (const labels of shown) meter.forget?.("condition", labels);
    shown = conditions.map(({ code, severity, subject }) => ({
      code,
      severity,
      subject: subject || ofNode(node),
    }));
    for (const labels of shown) meter.gauge("condition", 1, labels);
  };
}
