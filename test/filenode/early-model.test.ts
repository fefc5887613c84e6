import assert from "node:assert/strict";
import { LATE_MEMBER_BUGS } from "../mutants/bugs/late-member.js";
import { planted } from "../mutants/planted.js";
import { seedsOr } from "../soak.js";
import { call } from "./delegated-world.js";
import * as model from "./model.js";
import * as worlds from "./world.js";

const RUNS = Number(process.env["RUNS"] ?? 25);
const SEEDS = seedsOr(1, RUNS);

const delegating = (seed: number) => (seed % 5 > 0 ? { delegateAfter: 1 } : {});

describe("a cluster beside one that awaits each command", () => {
  it("deferred commands change no response", async () => {
    let [delegated, deferred, reclaimed] = [0, 0, 0];
    for (const seed of SEEDS) {
      const run = await model.playBeside(seed, delegating(seed));
      delegated += run.delegated;
      deferred += run.deferred;
      reclaimed += run.reclaimed;
    }
    assert.ok(RUNS < 10 || (delegated >= RUNS / 2 && deferred > delegated), `${delegated}, ${deferred}`);
    // Few runs reach a deferred reclaim, so further seeds are played until one has.
    for (const seed of seedsOr(1, 10 * RUNS).slice(RUNS))
      if (reclaimed === 0) reclaimed = (await model.playBeside(seed, delegating(seed))).reclaimed;
    assert.ok(RUNS < 10 || reclaimed > 0);
  });

  it("nor does deferCommits: false, where no command follows its response", async () => {
    for (const seed of SEEDS.slice(0, Math.ceil(RUNS / 3))) {
      const settings = { deferCommits: false, delegateAfter: 1, isLate: seed % 2 === 0 };
      const { deferred, delegated } = await model.playBeside(seed, settings);
      assert.deepEqual([deferred, delegated], [0, 0], `SEED=${seed}`);
    }
  });

  it("nor do members that apply late", async () => {
    for (const seed of SEEDS) await model.playBeside(seed, { isLate: true, ...delegating(seed) });
  });

  for (const name of ["exactNamesInState", "absentByCache"] as const)
    it(`finds the planted bug that ${LATE_MEMBER_BUGS[name].breaks}`, async () => {
      const wrong = await planted<typeof model>(name, import.meta.resolve("./model.js"));
      // The seed is fixed, because another may miss the bug.
      let seed = 0;
      const search = async () => {
        while (++seed <= 500) await wrong.playBeside(seed, { isLate: true });
      };
      await assert.rejects(search, { operator: "deepStrictEqual" });
      // The difference has to come from the bug.
      await model.playBeside(seed, { isLate: true });
    });
});

// Random programs seldom give the old name of an open file to another, so this case is staged.
describe("a query at a late member, after another file has taken the handle's path", () => {
  async function pathShownBy({ World, TestClient, guidOf }: typeof worlds) {
    const world = new World();
    world.coordinator.keepsLog = true;
    world.init();
    const alice = await TestClient.make(1).open(await world.start("n1"));
    const bob = await TestClient.make(2).open(await world.start("n2", { isLate: true }));
    const { handle = null } = await bob.openFile("x");
    await call(alice, { rename: { share: "demo", path: "x", targetPath: "y" } });
    await alice.openFile("x", { createGuid: guidOf("another") });
    return (await bob.must({ stat: { handle } })).stat?.info?.path;
  }

  it(`finds the planted bug that ${LATE_MEMBER_BUGS.handleByPath.breaks}`, async () => {
    const wrong = await planted<typeof worlds>("handleByPath", import.meta.resolve("./world.js"));
    assert.deepEqual([await pathShownBy(worlds), await pathShownBy(wrong)], ["y", "x"]);
  });
});
