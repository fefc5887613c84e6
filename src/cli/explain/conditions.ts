import { type ConditionCode, CONDITIONS } from "../../wire/conditions.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { printListing, printResponse } from "../output.js";

const ROWS = Object.entries(CONDITIONS).map(([code, row]) => ({ code: code as ConditionCode, ...row }));

/** `holdfast explain conditions`, and `holdfast explain CODE` for a condition's code. Null: `text` is neither. Asks no node. */
export function explainCondition(context: CliContext, text: string): number | null {
  if (text === "conditions") {
    printListing(context, {
      kind: "ConditionCodeList",
      columns: [
        { title: "CODE", show: (row) => row.code },
        { title: "SEVERITY", show: (row) => row.severity },
        { title: "MEANING", text: true, show: (row) => row.means },
      ],
      rows: ROWS,
    });
    return EXIT.ok;
  }
  const found = ROWS.find(({ code }) => code === text.toUpperCase().replaceAll("-", "_"));
  if (found === undefined) return null;
  const { code, severity, means, next } = found;
  printResponse(
    context,
    { kind: "ConditionCode", ...found },
    `${code} (${severity}): ${means}\nNext: ${next}`,
  );
  return EXIT.ok;
}
