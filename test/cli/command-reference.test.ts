import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildProgram } from "../../src/cli/program.js";

/** In an environment that the committed page was not made in. */
const generate = (...words: string[]) =>
  execFileSync(process.execPath, ["scripts/command-reference.mjs", ...words], {
    encoding: "utf8",
    env: { COLUMNS: "40", FORCE_COLOR: "1", HOME: "/nonexistent", HOLDFAST_ENDPOINTS: "127.0.0.1:1" },
  });

describe("the reference of the commands", () => {
  it("docs/reference/commands.md says what the help says", () => {
    assert.equal(
      readFileSync("docs/reference/commands.md", "utf8"),
      generate(),
      "made of an older program. Next: node scripts/command-reference.mjs > docs/reference/commands.md",
    );
  });

  it("has a manual page for each command, in which roff changes no character of an example", () => {
    const directory = mkdtempSync(join(tmpdir(), "holdfast-man-"));
    try {
      generate("--man", directory);
      const names = [...buildProgram().commands.map((each) => each.name()), "companion"];
      assert.deepEqual(
        readdirSync(directory).toSorted(),
        [
          "holdfast.1",
          "holdfast-node.yaml.5",
          "holdfast-cluster.yaml.5",
          ...names.map((name) => `holdfast-${name}.1`),
        ].toSorted(),
      );
      const page = (name: string) => readFileSync(join(directory, name), "utf8");
      for (const name of readdirSync(directory))
        assert.doesNotMatch(
          page(name),
          /^\.(?!(TH|SH|SS|TP|PP|IP|nh|ad|nf|fi)\b)|(?<!\\)-|['`^~]|\P{ASCII}/mu,
          name,
        );
      assert.ok(page("holdfast-cordon.1").includes("n2 \\-\\-reason \\(aqdisk replacement\\(aq\n"));
      assert.match(
        page("holdfast-cluster.yaml.5"),
        /^\.TP\n\\fBports\.nfs\\fR \(unset; 1 to 65535\)\nThe port of NFS/m,
      );
      assert.match(page("holdfast-files.1"), /^\.SS "holdfast files put .*<local> <target>"$/m);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});
