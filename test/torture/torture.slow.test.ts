import assert from "node:assert/strict";
import { seedOr, SOAK } from "../soak.js";
import { SITUATIONS } from "./failover.js";
import { GROUPS } from "./groups.js";
import { runCases } from "./run-cases.js";

const SEED = seedOr(1);

describe("the whole stack, case by case", () => {
  for (const situation of SITUATIONS) {
    for (const failovers of SOAK ? [1, 2, 3] : [3]) {
      describe(`${situation}, failover ${failovers} in a row`, () => {
        let results: Map<string, unknown>;
        before(async () => {
          results = await runCases(Object.values(GROUPS).flat(), situation, failovers, SEED);
        });
        for (const [group, cases] of Object.entries(GROUPS)) {
          for (const { name } of cases) {
            it(`${group}: ${name}`, () => {
              assert(results.has(name), `it did not end (SEED=${SEED})`);
              const failure = results.get(name);
              if (failure !== null) throw failure;
            });
          }
        }
      });
    }
  }
});
