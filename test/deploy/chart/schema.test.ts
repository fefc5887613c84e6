import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { numberOf } from "../../../src/wire/typed-values.js";
import { CHART, ROOT } from "./helm.js";

const text = readFileSync(join(CHART, "values.schema.json"), "utf8");

describe("the schema of the chart's values", () => {
  it("has the settings that a node reads", () => {
    assert.ok(
      text === execFileSync(process.execPath, ["scripts/chart-schema.mjs"], { cwd: ROOT, encoding: "utf8" }),
      "made of an older program. Next: node scripts/chart-schema.mjs > deploy/helm/values.schema.json",
    );
  });

  it("takes the durations and sizes that a node takes", () => {
    const options: Record<string, { pattern?: string }> =
      JSON.parse(text).properties.config.properties.options.properties;
    const values = [
      "",
      "12",
      "1.5",
      "2s",
      "1.5 h",
      "1 min 30 s",
      "500ms",
      "2 fortnights",
      "s",
      "64M",
      "1GiB",
      "5 kb",
      "7b",
      "1x",
    ];
    for (const [name, { pattern }] of Object.entries(options))
      for (const value of pattern === undefined ? [] : values)
        assert.equal(
          new RegExp(pattern ?? "").test(value),
          numberOf(name, value) !== undefined,
          `${name}: ${value}`,
        );
  });
});
