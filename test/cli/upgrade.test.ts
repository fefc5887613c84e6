import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { rejectOlderNodes } from "../../src/cli/deploy/older-nodes.js";
import { LOOK_MS, type NodeRow, rollingUpgrade, untilHealthy } from "../../src/cli/deploy/upgrade.js";
import type { HoldfastError } from "../../src/wire/errors.js";
import { OLDEST_LEVEL } from "../../src/wire/oldest-version.js";

type Row = { -readonly [Key in keyof NodeRow]: NodeRow[Key] };

const DOWN = { error: "connection refused", health: "unreachable", build: "", level: null, uptimeMs: null };
const BACK = { error: null, health: "ok", build: "new", level: OLDEST_LEVEL, uptimeMs: 1 };

describe("a rolling upgrade", () => {
  let rows: [Row, Row, Row];
  let begun: string[];

  beforeEach(() => {
    const row = (node: string, role: string): Row => ({
      ...BACK,
      node,
      address: `${node}:7401`,
      role,
      build: "old",
      level: OLDEST_LEVEL,
      errors: [],
      conditions: [],
      uptimeMs: 1_000,
    });
    rows = [row("n1", "leader"), row("n2", "follower"), row("n3", "follower")];
    begun = [];
  });

  /** Each host is down for five looks; then `back` says what happens. */
  function upgrade(back: (row: Row) => unknown = (row) => Object.assign(row, BACK)): Promise<void> {
    let steps: (() => unknown)[] = [];
    return rollingUpgrade(
      {
        status: async () => structuredClone(rows),
        async begin({ node }) {
          assert.deepEqual(
            rows.filter(({ health }) => health !== "ok"),
            [],
          );
          begun.push(node);
          const row = rows.find((each) => each.node === node) as Row;
          steps = [...Array.from({ length: 5 }, () => () => Object.assign(row, DOWN)), () => back(row)];
        },
        say() {},
        pause: async () => void steps.shift()?.(),
      },
      "new",
      50,
    );
  }

  it("takes one host at a time, the leader last, and skips those that are done", async () => {
    rows[1].build = "new";
    await upgrade();
    assert.deepEqual(begun, ["n3", "n1"]);
  });

  it("touches nothing in a cluster that is not healthy", async () => {
    Object.assign(rows[2], DOWN);
    await assert.rejects(upgrade(), /n3 is unreachable/);
    assert.deepEqual(begun, []);
  });

  it("touches nothing beside a node of 0.5.0, and names both ways, also while the cluster is not healthy", async () => {
    Object.assign(rows[0], { build: "0.5.0+0ebd923b", level: 13 });
    Object.assign(rows[2], DOWN);
    await assert.rejects(upgrade(), ({ message, extras }: HoldfastError) => {
      assert.equal(message, "a rolling upgrade starts from release 0.6.0, and n1 runs 0.5.0+0ebd923b");
      assert.match(extras.next ?? "", /to 0\.6\.0 first, or stop all nodes/);
      return true;
    });
    assert.deepEqual(begun, []);
  });

  it("judges a node that has not told its level by its build", () => {
    const judge = (build: string) => () => rejectOlderNodes([{ node: "n1", build, level: null }]);
    assert.throws(judge("0.5.0+0ebd923b"), /n1 runs 0\.5\.0/);
    for (const build of ["", "0.6.0+b4690560", "0.10.0+aaaa"]) assert.doesNotThrow(judge(build));
  });

  const troubles: [RegExp, (row: Row) => unknown][] = [
    [/n2 does not run new yet/, () => {}],
    [/n2 came back with old/, (row) => Object.assign(row, BACK, { build: "old" })],
    [
      /n2 is degraded: no mount/,
      (row) => Object.assign(row, BACK, { health: "degraded", errors: ["no mount"] }),
    ],
    [/n3 does not respond/, () => Object.assign(rows[2], DOWN)],
    [/n1 has restarted/, (row) => [Object.assign(row, BACK), (rows[0].uptimeMs = 1)]],
  ];
  for (const [why, back] of troubles)
    it(`stops before the next host when ${why.source}`, async () => {
      await assert.rejects(upgrade(back), why);
      assert.deepEqual(begun, ["n2"]);
    });
});

describe("the wait for a healthy cluster", () => {
  it("counts the time that a look at a silent host takes", async () => {
    let looks = 0;
    const slow = { status: () => sleep(1.1 * LOOK_MS, []), pause: async () => {} };
    const waiting = untilHealthy(
      slow,
      2,
      () => `look ${++looks}`,
      (why) => new Error(why),
    );
    await assert.rejects(waiting, /look 1/);
  });
});
