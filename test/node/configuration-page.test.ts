import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { parse } from "yaml";
import { configOf } from "../../src/cli/deploy/bundle.js";
import { checkPlan } from "../../src/cli/deploy/plan.js";
import { checkConfig } from "../../src/node/config.js";

describe("the reference of the configuration files", () => {
  for (const [name, page] of [
    ["node", "docs/reference/configuration.md"],
    ["cluster", "docs/reference/cluster-yaml.md"],
  ] as const)
    it(`${page} says what the program reads`, () => {
      assert.equal(
        readFileSync(page, "utf8"),
        execFileSync(process.execPath, ["scripts/configuration-page.mjs", name], { encoding: "utf8" }),
        `made of an older program. Next: node scripts/configuration-page.mjs ${name} > ${page}`,
      );
    });

  it("has an example of cluster.yaml that gives a valid configuration", () => {
    const [, example = ""] =
      /```yaml\n(.*?)```/s.exec(readFileSync("docs/reference/cluster-yaml.md", "utf8")) ?? [];
    const plan = checkPlan(parse(example), "");
    const { dav, shares } = checkConfig(configOf(plan, plan.hosts[0] ?? assert.fail()), "/");
    assert.deepEqual(
      [dav, shares[0]?.nfs],
      [undefined, [{ from: "192.0.2.0/24", as: "user:backup", readOnly: true }]],
    );
  });
});
