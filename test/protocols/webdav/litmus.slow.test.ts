import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { text } from "node:stream/consumers";
import { DavWorld, PASSWORD } from "./dav-world.js";

describe("litmus, the test suite for WebDAV servers", () => {
  it("passes all of its 104 tests, without a warning", async function () {
    if (spawnSync("litmus", ["--version"]).error !== undefined) {
      console.log("      SKIPPED: litmus is not installed. Debian's package is called litmus");
      return this.skip();
    }
    const world = await DavWorld.start("n1");
    try {
      const url = `${world.nodes[0]?.url}/demo/`;
      const litmus = spawn("litmus", ["--keep-going", url, "anna", PASSWORD], { cwd: world.folder });
      const output = await text(litmus.stdout);
      const counts = [...output.matchAll(/of (\d+) tests run: (\d+) passed/g)];
      const passed = counts.reduce((sum, [, , each]) => sum + Number(each), 0);
      assert.equal(passed, 104, output);
      assert.doesNotMatch(output, /WARNING|FAIL/, output);
    } finally {
      await world.destroy();
    }
  });
});
