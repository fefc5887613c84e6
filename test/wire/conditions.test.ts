import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { parse } from "yaml";
import { explain } from "../../src/cli/commands/explain.js";
import { makeContext } from "../../src/cli/context.js";
import { CONDITIONS } from "../../src/wire/conditions.js";
import { ErrorCode } from "../../src/wire/errors.js";

interface Rule {
  readonly expr: string;
  readonly annotations: { readonly conditions?: string };
}

const ALERTS = new URL("../../../deploy/monitoring/alerts.yml", import.meta.url);
const rules = (parse(readFileSync(ALERTS, "utf8")) as { groups: { rules: Rule[] }[] }).groups.flatMap(
  (group) => group.rules,
);

/** A rule covers the codes that it names, or those that its selector of holdfast_condition matches. */
function covers({ expr, annotations }: Rule, code: string, severity: string): boolean {
  if (annotations.conditions?.split(" ").includes(code)) return true;
  const [, severities = "", without = ""] =
    /holdfast_condition\{severity=~"(.*?)"(?:, code!~"(.*?)")?\}/.exec(expr) ?? [];
  return severities.split("|").includes(severity) && !without.split("|").includes(code);
}

describe("each code of a condition", () => {
  it("has a meaning and a remedy in holdfast explain, and is not that of an error", async () => {
    for (const [code, { severity }] of Object.entries(CONDITIONS)) {
      let shown = "";
      await explain({ ...makeContext({}), out: (text) => (shown += text) }, code.toLowerCase(), undefined);
      assert.match(shown, new RegExp(`^${code} \\(${severity}\\): \\S.+\\.\\nNext: \\S`));
      assert.ok(!(code in ErrorCode), code);
    }
  });

  it("has exactly one alert", () => {
    for (const [code, { severity }] of Object.entries(CONDITIONS))
      assert.equal(rules.filter((rule) => covers(rule, code, severity)).length, 1, code);
    for (const code of rules.flatMap(({ annotations }) => annotations.conditions?.split(" ") ?? []))
      assert.ok(code in CONDITIONS, code);
  });
});
