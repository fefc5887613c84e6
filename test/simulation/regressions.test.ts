import assert from "node:assert/strict";
import { bugNamed } from "../mutants/all.js";
import { planted } from "../mutants/planted.js";
import type * as Regressions from "./regressions.js";
import { situations } from "./regressions.js";

describe("what the simulator has found, staged", () => {
  for (const name of Object.keys(situations) as (keyof typeof situations)[])
    it(`shows only with the bug planted: ${bugNamed(name).breaks}`, async () => {
      await situations[name]();
      const wrong = await planted<typeof Regressions>(name, import.meta.resolve("./regressions.js"));
      await assert.rejects(wrong.situations[name], (error: Error) => !(error instanceof TypeError));
    });
});
