import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import { makeContext } from "../../src/cli/context.js";
import { init } from "../../src/cli/deploy/init.js";
import { loadConfig } from "../../src/node/config.js";

describe("the cluster.yaml of the manual", () => {
  const configHome = process.env["XDG_CONFIG_HOME"];
  let home = "";
  before(() => {
    home = mkdtempSync(join(tmpdir(), "holdfast-manual-"));
    process.env["XDG_CONFIG_HOME"] = home;
  });
  after(() => {
    if (configHome === undefined) delete process.env["XDG_CONFIG_HOME"];
    else process.env["XDG_CONFIG_HOME"] = configHome;
    rmSync(home, { recursive: true });
  });

  it("is what init writes, and its added lines export a share", async () => {
    const page = readFileSync("docs/operating/setting-up.md", "utf8");
    const shown = /^```yaml\n(.*?)^```/ms.exec(page)?.[1] ?? assert.fail("the page has no cluster.yaml");
    const context = { ...makeContext({}, {}), out: () => {}, say: () => {} };
    const defaults = { dir: join(home, "cluster"), name: "holdfast", mount: "/srv/holdfast", uid: 10_077 };
    const file = join(defaults.dir, "cluster.yaml");
    const host = [1, 2, 3].map((i) => `n${i}=10.77.0.${i}`);
    await init(context, { ...defaults, host, share: ["demo"], storage: "ceph", vip: ["10.77.0.10"] });
    assert.deepEqual(parse(readFileSync(file, "utf8")), parse(shown.replaceAll(/^.*# added\n/gm, "")));

    writeFileSync(file, shown);
    await init(context, { ...defaults, refresh: true });
    const { nfs, shares } = loadConfig({
      file: join(defaults.dir, "n1", "node.yaml"),
      env: {},
      settings: [],
    });
    assert.match(nfs?.listen ?? "", /:2049$/);
    const share = shares.find(({ name }) => name === "home");
    assert.deepEqual([share?.modes, share?.nfs?.[0]?.squash, share?.nfs?.length], [true, "none", 2]);
  });
});
