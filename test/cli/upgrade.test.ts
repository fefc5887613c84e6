import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { LOOK_MS, type NodeRow, rollingUpgrade, untilHealthy } from "../../src/cli/deploy/upgrade.js";
import { condition } from "../../src/wire/conditions.js";

type Row = { -readonly [Key in keyof NodeRow]: NodeRow[Key] };

const DOWN = { error: "connection refused", health: "unreachable", build: "", uptimeMs: null };
const BACK = { error: null, health: "ok", build: "new", uptimeMs: 1 };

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

  it("touches nothing while a node has a setting that the new release rejects", async () => {
    rows[0].conditions = [
      condition("SETTING_IGNORED", "nfs.delegations: all means read, since write delegations can lose data"),
    ];
    rows[1].conditions = [condition("SETTING_IGNORED", "share a: newFileMode has no effect without modes")];
    await assert.rejects(upgrade(), /configuration of n1 has nfs\.delegations: all/);
    assert.deepEqual(begun, []);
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
