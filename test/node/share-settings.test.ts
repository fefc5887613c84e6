import assert from "node:assert/strict";
import { defineShares, settingDoubts, settingsOf } from "../../src/node/shares/share-settings.js";
import { createStateMachine, type StateMachine } from "../../src/state/index.js";
import { LocalCoordinator } from "../filenode/local-coordinator.js";
import type { v1 } from "../../src/wire/index.js";
import { OLDEST_LEVEL } from "../../src/wire/oldest-version.js";
import { TestTime } from "../filenode/world.js";
import { linesOf } from "../conditions.js";

type Share = Parameters<typeof settingsOf>[0];
const share = (name: string, more: Partial<Share> = {}): Share => ({
  name,
  path: "/",
  leases: "all",
  ...more,
});

describe("settings of shares", () => {
  let machine: StateMachine;
  let coordinator: LocalCoordinator;
  const time = new TestTime();
  const runtime = time.runtime(1);

  /** A node whose configuration has these shares. */
  const node = (...shares: Share[]) => ({
    config: { name: "n1", shares },
    runtime,
    replica: {
      state: machine,
      propose: (command: v1.ICommand) => Promise.resolve(coordinator.apply(command)),
    },
  });
  const known = (name: string) => machine.cluster().shares?.find((each) => each.name === name);

  beforeEach(() => {
    machine = createStateMachine();
    coordinator = new LocalCoordinator(machine);
    // As the first program bootstrapped clusters.
    const shares = [{ name: "demo", continuouslyAvailable: true, scaleOut: true, leaseMask: 7 }];
    coordinator.apply({ initCluster: { clusterId: "c", shares } });
  });

  it("are the configuration's once every member knows that they may change, and those of the node that starts last", async () => {
    const first = node(share("demo", { handleTimeoutMs: 90_000 }), share("late"));
    const defined = defineShares(first, () => false);
    time.advance(1_000);
    await Promise.resolve();
    assert.equal(known("demo")?.scaleOut, true);
    assert.deepEqual(settingDoubts(first), []);
    coordinator.apply({ raiseLevel: { level: OLDEST_LEVEL, clusterUid: "0".repeat(32) } });
    coordinator.apply({ defineShare: { share: { name: "demo", uid: "one" } } });
    time.advance(1_000);
    await defined;
    assert.deepEqual(known("demo"), { ...settingsOf(first.config.shares[0] as Share), uid: "one" });
    assert.equal(known("late")?.continuouslyAvailable, true);
    assert.deepEqual(settingDoubts(first), []);

    const second = node(share("demo", { leases: "read" }));
    await defineShares(second, () => false);
    assert.equal(known("demo")?.scaleOut, true);
    assert.deepEqual(settingDoubts(second), []);
    assert.match(linesOf(settingDoubts(first)).join(), /^share demo: .*on another node/);
  });

  it("end with their node", async () => {
    let stopped = false;
    const defined = defineShares(node(share("demo")), () => stopped);
    stopped = true;
    time.advance(1_000);
    await defined;
    assert.equal(known("demo")?.scaleOut, true);
  });
});
