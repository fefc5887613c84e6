import assert from "node:assert/strict";
import { join } from "node:path";
import { clockLibrary, OwnClock } from "../chaos/clock.js";
import { run, TestCluster, until } from "./cluster.js";

const WITHIN_MS = 60_000;

describe("a host whose clock is a second ahead", function () {
  this.timeout(3 * WITHIN_MS);
  let cluster: TestCluster;

  before(async function () {
    const library = clockLibrary();
    if (library === null) {
      console.log("      SKIPPED: apt-get install libfaketime");
      this.skip();
    }
    cluster = await TestCluster.create(2, { leaseMs: 10_000 });
    const clock = new OwnClock(library, join(cluster.folder, "clock"));
    clock.jumpTo(1);
    cluster.environment.set("n2", clock.environment);
    cluster.startAll();
    await cluster.untilReady();
  });
  after(() => cluster?.destroy());

  // A slow response proves nothing, so each is asked until one is fast enough.
  it("gets a warning from status, and stays healthy", () =>
    until("status warns", WITHIN_MS, async () => {
      const { code, stdout, stderr } = await run(["status", "--endpoints", cluster.endpoints]);
      assert.match(
        stdout + stderr,
        /^warning: n2: its clock is at least (\d+ ms|1\.0 s) ahead of that of n1, /m,
      );
      return code === 0;
    }));

  it("gets one from check host at another", () =>
    until("check host warns", WITHIN_MS, async () => {
      const { stdout } = await run(["check", "host", "--config", cluster.node("n1").config, "-o", "json"]);
      const items: Record<string, string>[] = JSON.parse(stdout).items;
      const { result, text } = items.find(({ check }) => check === "member n2") ?? {};
      assert.match(
        `${result}: ${text}`,
        /^warn: its clock is at least (\d+ ms|1\.0 s) ahead of that of this host, /,
      );
      return true;
    }));
});
