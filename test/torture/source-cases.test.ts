import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { GROUPS } from "./groups.js";

const ROOT = join(dirname(fileURLToPath(import.meta.url)), "..", "..", "..");

interface Row {
  readonly suite: string;
  readonly name: string;
  readonly where: string;
}

/** The rows of test/torture/source-cases.md; an empty first cell stands for the suite above. */
function rows(): Row[] {
  const all: Row[] = [];
  for (const line of readFileSync(join(ROOT, "test", "torture", "source-cases.md"), "utf8").split("\n")) {
    const [, suite = "", name = "", where = ""] = line.split("|").map((cell) => cell.trim());
    if (!line.startsWith("| ") || name === "name" || name.startsWith("---")) continue;
    all.push({ suite: suite || (all.at(-1)?.suite ?? ""), name, where });
  }
  return all;
}

/** What a row refers to: pairs of "stack", "smbtorture" or a file, and a part of a name there. */
function links(where: string): [file: string, title: string][] {
  return [...where.matchAll(/`([a-z/-]+): ([^`]+)`/g)].map(([, file = "", title = ""]) => [file, title]);
}

describe("every case name of other test suites", () => {
  const all = rows();
  const titles = Object.values(GROUPS)
    .flat()
    .map(({ name }) => name);
  const verdicts = readFileSync(join(ROOT, "test", "protocols", "smb", "torture.txt"), "utf8");
  const passing = [...verdicts.matchAll(/^(?:slow )?pass (\S+)/gm)].map(([, name]) => name);

  it("has a row with a test that exists, or with a reason", () => {
    assert.ok(all.length > 250, `only ${all.length} rows were found`);
    for (const { suite, name, where } of all) {
      const named = links(where);
      if (named.length === 0) assert.ok(where.length > 15, `${suite} ${name}: neither a test nor a reason`);
      assert.equal(
        where.split("`").length - 1,
        named.length * 2,
        `${suite} ${name}: a link is not understood`,
      );
      for (const [file, title] of named) {
        if (file === "stack") {
          assert.ok(
            titles.some((one) => one.includes(title)),
            `${suite} ${name}: no case of test/torture is named "${title}"`,
          );
          continue;
        }
        if (file === "smbtorture") {
          assert.ok(
            passing.includes(title),
            `${suite} ${name}: torture.txt does not list ${title} as passing`,
          );
          continue;
        }
        const path = join(ROOT, "test", `${file}.test.ts`);
        assert.ok(existsSync(path), `${suite} ${name}: there is no ${path}`);
        assert.ok(
          readFileSync(path, "utf8").includes(title),
          `${suite} ${name}: "${title}" is not in ${path}`,
        );
      }
    }
  });

  it("has one row only", () => {
    const seen = new Set<string>();
    for (const { suite, name } of all) {
      assert.ok(!seen.has(`${suite} ${name}`), `${suite} ${name} stands there twice`);
      seen.add(`${suite} ${name}`);
    }
  });
});
