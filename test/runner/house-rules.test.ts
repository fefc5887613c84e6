import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const SCRIPT = fileURLToPath(new URL("../../../scripts/check-house-rules.mjs", import.meta.url));

/** What the script says of a tree with these files below src. */
function problemsOf(files: Record<string, string>): string[] {
  const root = mkdtempSync(join(tmpdir(), "house-rules-"));
  try {
    for (const directory of ["docs", "src"]) mkdirSync(join(root, directory));
    for (const page of ["README.md", "CHANGELOG.md"]) writeFileSync(join(root, page), "");
    for (const [name, text] of Object.entries(files)) {
      const path = join(root, "src", name);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, text);
    }
    const { status, stderr } = spawnSync(process.execPath, [SCRIPT, root], { encoding: "utf8" });
    assert.equal(status, stderr === "" ? 0 : 1);
    return stderr.split("\n").filter((line) => line !== "");
  } finally {
    rmSync(root, { recursive: true });
  }
}

describe("the house rules", () => {
  it("reject a call that reaches a share past resolve()", () => {
    const problems = problemsOf({
      "filenode/calls/a.ts": "core\n  .vfs(share).stat(path);",
      "filenode/calls/b.ts": "core.options.shares.get(share);",
      "filenode/calls/c.ts": "for (const [, vfs] of core.options.shares) use(vfs);",
      "filenode/calls/good.ts": "(await resolve(core, call, request, wanted)).vfs.stat(handle.path);",
      "filenode/resolve.ts": "core.vfs(share);",
    });
    assert.deepEqual(
      problems.map((line) => /(\w+)\.ts: a call reaches a share through resolve/.exec(line)?.[1]),
      ["a", "b", "c"],
    );
  });

  it("reject a handler that decides by itself whether a response waits for a commit", () => {
    const problems = problemsOf({
      "filenode/calls/a.ts": "if (handle.commitState.sole) respond();",
      "filenode/calls/b.ts": "const { commitState } = handle;",
      "filenode/calls/c.ts": "if (core.deferred.hasCapacity(id)) respond();",
      "filenode/calls/good.ts": 'handle.commitState.endSole(); modeOf(core, "close", handle);',
      "filenode/commit/policy.ts": "handle.commitState.sole && core.deferred.hasCapacity(id);",
    });
    assert.deepEqual(
      problems.map((line) => /(\w+)\.ts: only filenode\/commit decides/.exec(line)?.[1]),
      ["a", "b", "c"],
    );
  });

  it("keep protocols from the share, and the file node from all of the state but its rules", () => {
    const problems = problemsOf({
      "filenode/bad.ts": 'import { x } from "../state/store.js";',
      "filenode/good.ts": 'import { x } from "../state/rules/access.js";',
      "protocols/bad.ts": 'import type { Vfs } from "../vfs/api.js";',
    });
    assert.deepEqual(problems, [
      "src/filenode/bad.ts: src/filenode must not import src/state",
      "src/protocols/bad.ts: src/protocols must not import src/vfs",
    ]);
  });

  it("reject calls that can block the event loop, but for those with a reason", () => {
    const problems = problemsOf({
      "cli/good.ts": 'import { readFileSync } from "node:fs";',
      "filenode/a.ts": 'import {\n  type Stats,\n  stat,\n  statSync as look,\n} from "node:fs";',
      "filenode/b.ts": 'import fs from "node:fs";',
      "filenode/good.ts": 'import { stat } from "node:fs/promises";',
      "node/c.ts": 'import { spawn } from "node:child_process";\nimport { userInfo } from "node:os";',
      "protocols/d.ts": 'const { default: koffi } = await import("koffi");',
      "vfs/posix-walk.ts": 'import { closeSync, lstatSync } from "node:fs";',
    });
    assert.deepEqual(
      problems.map((line) => /: (\S+) can block the event loop/.exec(line)?.[1]),
      ["statSync", "*", "spawn", "userInfo", "koffi", "lstatSync"],
    );
  });

  it("reject long lines of prose in any page, but not in tables, code or headings", () => {
    const long = "word ".repeat(24);
    const lines = [
      long.trim() + "s",
      `${long}s`,
      "",
      `| ${long} |`,
      `# ${long}`,
      "```",
      `${long}s`,
      "```",
      `\`${long}\``,
    ];
    const problems = problemsOf({ "../docs/operating/a.md": lines.join("\n") });
    assert.deepEqual(
      problems.map((line) => line.split(";")[0]),
      ["docs/operating/a.md:2: longer than 120 columns"],
    );
  });

  it("allow a guide 1,200 words, and the reference any number", () => {
    const page = (words: number) => `| --- |\n${"- word\n".repeat(words)}`;
    const problems = problemsOf({
      "../docs/clients/full.md": page(1_200),
      "../docs/coding/library.md": page(1_201),
      "../docs/coding/long.md": page(1_201),
      "../docs/operating/long.md": page(1_201),
      "../docs/reference/long.md": page(1_201),
    });
    assert.deepEqual(problems.map((line) => line.replace(/,.*/, "")).sort(), [
      "docs/coding/long.md: 1201 words",
      "docs/operating/long.md: 1201 words",
    ]);
  });

  it("reject an export that the product does not use, unless it is public", () => {
    const problems = problemsOf({
      "../package.json": JSON.stringify({ exports: { ".": { types: "./dist/src/client/index.d.ts" } } }),
      "../test/a.test.ts":
        'import { tested, twin } from "../src/wire/a.js";\nimport { sim } from "../src/testing/sim.js";',
      "../scripts/page.mjs": 'const { forScript } = await import("../dist/src/wire/a.js");',
      "client/index.ts": 'export { open as connect } from "../wire/index.js";',
      "client/use.ts": [
        'import {\n  type Shape,\n  used as mine,\n} from "../wire/index.js";',
        'import { twin } from "../wire/b.js";',
        'import * as b from "../wire/b.js";\nimport * as table from "../wire/table.js";',
        "b.member(Object.keys(table));",
      ].join("\n"),
      "testing/sim.ts": "export const sim = 1;\nexport const idle = 1;",
      "wire/a.ts": [
        "/** `tested` is named in a comment. */\nexport async function tested() {} // tested",
        "export class Unused {}\nexport const twin = 1;\nexport interface Shape {}",
        "export const own = 1;\nexport const used = own;\nexport const open = 1;\nexport const forScript = 1;",
      ].join("\n"),
      "wire/b.ts": "export const twin = 1;\nexport const member = 1;\nexport const otherMember = 1;",
      "wire/index.ts": 'export * from "./a.js";',
      "wire/table.ts": "export const ROW = 1;",
    });
    assert.deepEqual(
      problems.map((line) => /: the product does not use (\w+);/.exec(line)?.[1]),
      ["idle", "tested", "Unused", "twin", "otherMember"],
    );
  });

  it("reject a seed that the soak cannot change, unless a comment says why", () => {
    const bad = [
      'const seed = Number(process.env["SEED"] ?? 1);',
      "const options = { seed: 1, numRuns: 5 };",
      "const random = new Prng([1, 2, 3, 4]);",
      "const random = new Prng([count, 2, 3, 4]);",
      "for (let seed = 1; seed < 9; seed++) run(seed);",
      "fc.assert(property);",
    ];
    const problems = problemsOf({
      "../test/bad.ts": bad.join("\n"),
      "../test/good.ts":
        "fc.assert(p, { seed: seedOr(1) });\n// The seed is fixed, because it is recorded.\nconst SEED = 1;",
    });
    assert.deepEqual(
      problems.map((line) => line.split(": take the seed")[0]),
      bad.map((_, i) => `test/bad.ts:${i + 1}`),
    );
  });

  it("find an import cycle that closes through a type", () => {
    const problems = problemsOf({
      "vfs/a.ts": 'import { b } from "./b.js";\nimport { c } from "./c.js";',
      "vfs/b.ts": 'import type { A } from "./a.js";\nimport { c } from "./c.js";',
      "vfs/c.ts": "",
    });
    assert.deepEqual(problems, ["import cycle: vfs/a.ts -> vfs/b.ts -> vfs/a.ts"]);
  });
});
