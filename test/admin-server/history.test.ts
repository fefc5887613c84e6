import assert from "node:assert/strict";
import { listFailovers } from "../../src/admin-server/lists.js";
import { OutageReporter } from "../../src/admin-server/outages.js";
import type { LeaderInfo } from "../../src/replica/api.js";
import { NEWEST_LEVEL } from "../../src/state/versions.js";
import { TestTime } from "../filenode/world.js";
import { World } from "../state/harness.js";

const NONE = { leaderId: 0, term: 1, isLeader: false, ready: false };
const FOLLOWS = { ...NONE, leaderId: 2 };
const LEADS = { leaderId: 1, term: 2, isLeader: true, ready: true };

describe("the history of outages", () => {
  let world: World;
  let time: TestTime;
  const wallMs = () => time.runtime(1).clock.wallMs();
  const setDate = () => world.ok({ advanceTime: { wallMs: wallMs() } });
  const outages = () =>
    (listFailovers(world.machine, {}).outages ?? []).map(({ wallTime, electUs }) => [
      Date.parse(wallTime ?? ""),
      Math.round((electUs ?? 0) / 1_000_000),
    ]);

  /** Starts a member, and returns the function that changes its role. */
  function member(first: LeaderInfo): (info: LeaderInfo) => void {
    let info = first;
    let changed: (info: LeaderInfo) => void = () => {};
    const replica = {
      state: world.machine,
      leader: () => info,
      clusterTimeMs: () => world.machine.cluster().clusterTimeMs,
      propose: async (command: Parameters<World["run"]>[0]) => world.run(command),
      onRoleChange(listener: typeof changed) {
        changed = listener;
        return () => {};
      },
    };
    void new OutageReporter(replica, time.runtime(1));
    return (next) => changed((info = next));
  }

  beforeEach(() => {
    world = new World({ level: NEWEST_LEVEL });
    time = new TestTime();
    setDate();
  });

  for (const survivor of ["leads", "follows"])
    it(`has the loss of the quorum once, with its beginning and its whole length, if the survivor ${survivor}`, () => {
      const becomes = member(FOLLOWS);
      // The log is idle before.
      time.advance(600_000);
      becomes(NONE);
      const lostMs = wallMs();
      time.advance(150_000);
      const restarted = member(NONE);
      becomes(survivor === "leads" ? LEADS : { ...FOLLOWS, term: 2 });
      restarted(survivor === "leads" ? { ...FOLLOWS, term: 2 } : LEADS);
      setDate();
      time.advance(10_000);
      assert.deepEqual(outages(), [[lostMs, 150]]);
      world.restart();
      assert.deepEqual(outages(), [[lostMs, 150]]);
      assert.deepEqual(listFailovers(world.machine, {}).failovers, []);
    });

  it("dates the stop of all members from the last entry", () => {
    const lastMs = wallMs();
    time.advance(90_000);
    member(NONE)(LEADS);
    setDate();
    time.advance(10_000);
    const [[lostMs = 0, seconds] = []] = outages();
    assert.deepEqual([Math.round((lostMs - lastMs) / 1_000), seconds], [0, 90]);
  });

  it("has no election in an idle cluster, and no member that was cut off alone", () => {
    const [elected, cutOff] = [member(FOLLOWS), member(FOLLOWS)];
    cutOff(NONE);
    time.advance(60_000);
    cutOff(FOLLOWS);
    time.advance(60_000);
    elected(NONE);
    time.advance(400);
    elected(LEADS);
    setDate();
    time.advance(10_000);
    assert.deepEqual(outages(), []);
  });
});

describe("the date of a record that has only cluster time", () => {
  const DATE_MS = Date.UTC(2030, 0, 1);
  function adopted(): World {
    const world = new World({ level: NEWEST_LEVEL });
    world.ok({ advanceTime: { wallMs: DATE_MS } });
    world.register("a", 1, { foreign: true });
    world.ok({ claimKey: { key: "k", node: "a", nodeIncarnation: 1 } });
    world.ok({ nodeDown: { node: "a", incarnation: 1, cause: "lease lapsed" } });
    world.register("b", 1, { foreign: true });
    return world;
  }
  const last = (world: World) => listFailovers(world.machine, {}).failovers?.at(-1) ?? assert.fail();

  it("stays when later outages move the cluster's date", () => {
    const world = adopted();
    const { cause, wallTime } = last(world);
    assert.equal(cause, "adopted when a node came up");
    for (const hours of [1, 2]) world.ok({ advanceTime: { wallMs: DATE_MS + hours * 3_600_000 } });
    world.restart();
    assert.equal(last(world).wallTime, wallTime);
  });

  it("is after the outage, if the new leader has made it before setting the date", () => {
    const world = adopted();
    world.ok({ advanceTime: { wallMs: DATE_MS + 3_600_000, sinceRevision: last(world).revision ?? 0 } });
    assert.equal(Math.round((Date.parse(last(world).wallTime ?? "") - DATE_MS) / 60_000), 60);
  });
});
