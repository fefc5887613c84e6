import assert from "node:assert/strict";
import type { BugName } from "../mutants/all.js";
import { LATE_MEMBER_BUGS } from "../mutants/bugs/late-member.js";
import { RECLAIM_BUGS } from "../mutants/bugs/reclaims.js";
import { planted } from "../mutants/planted.js";
import * as sound from "./solo-scenes.js";

const RECLAIMED = "handles reclaimed near their deadline";

for (const [scene, checker, bugs, situations] of [
  ["lateMember", "late member", LATE_MEMBER_BUGS, ["served by a member that applies late"]],
  ["massReclaim", "reclaim", RECLAIM_BUGS, [RECLAIMED, `${RECLAIMED}, twice`]],
] as const)
  describe(`simulation of the scene ${scene}`, () => {
    it("finds no fault", () => sound.playUntil(scene, situations));

    for (const [name, { breaks }] of Object.entries(bugs))
      it(`finds the planted bug that ${breaks}`, async () => {
        const wrong = await planted<typeof sound>(name as BugName, import.meta.resolve("./solo-scenes.js"));
        await assert.rejects(wrong.playUntil(scene, ["the end of all seeds"]), { checker });
      });
  });
