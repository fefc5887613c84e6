import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { loadConfig } from "../../src/node/config.js";
import { findPath } from "../../src/node/paths.js";
import { serviceNode, servicePath, serviceUser } from "../service-user.js";

const HOME = "/home/op";

describe("paths of the configuration", () => {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-paths-"));
  after(() => rmSync(directory, { recursive: true, force: true }));
  const found = (text: string) => findPath(text, directory, HOME);

  it("count from the configuration file, and ~ is this user's home", () => {
    assert.deepEqual(found("data"), { path: join(directory, "data") });
    assert.deepEqual(found("/srv/it's 5$"), { path: "/srv/it's 5$" });
    assert.deepEqual(found("~/data"), { path: "/home/op/data" });
    assert.deepEqual(found("~"), { path: "/home/op" });
  });

  it("are read by a uid that has neither an account nor HOME", () => {
    const module = servicePath(fileURLToPath(new URL("../../src/node/paths.js", import.meta.url)));
    const script = `import(${JSON.stringify(module)}).then(({ findPath }) => console.log(findPath("data", "/srv").path))`;
    const said = execFileSync(...serviceNode(["-e", script]), { ...serviceUser, env: {}, encoding: "utf8" });
    assert.equal(said, "/srv/data\n");
    assert.deepEqual(findPath("~/data", directory, null), {
      why: "this user has no home directory",
      next: "write the full path, or set HOME",
    });
  });

  for (const [text, why] of [
    ['"/srv/data"', /quotes/],
    ["'data'", /quotes/],
    ["$HOME/data", /variable \$HOME/],
    // biome-ignore lint/suspicious/noTemplateCurlyInString: that is what people write
    ["${DATA}/n1", /variable \$\{DATA\}/],
    ["/srv/$(hostname)", /variable \$\(/],
    ["~other/data", /home directory can be abbreviated/],
  ] as const)
    it(`that cannot be meant are refused, with what to write: ${text}`, () => {
      const rejected = found(text);
      assert.ok("why" in rejected);
      assert.match(rejected.why, why);
      assert.ok(rejected.next);
    });

  it("are taken to the letter where such a folder is there", () => {
    mkdirSync(join(directory, "$HOME", "x"), { recursive: true });
    assert.deepEqual(found("$HOME/x"), { path: join(directory, "$HOME", "x") });
  });

  it("with quotes around them are refused in the environment, like any other value", () => {
    for (const [key, value] of [
      ["HOLDFAST_NODE_DATA", '"/srv/data"'],
      ["HOLDFAST_NODE_OPTIONS_LEASEMS", "'2000'"],
    ] as const)
      assert.throws(() => loadConfig({ env: { [key]: value }, settings: [] }), {
        message: `environment variable ${key} is ${value}: the quotes are part of the value`,
        next: `write ${key}=${value.slice(1, -1)}`,
      });
  });
});
