import assert from "node:assert/strict";
import { LATE_MEMBER_BUGS } from "../mutants/bugs/late-member.js";
import type { BugName } from "../mutants/all.js";
import { planted } from "../mutants/planted.js";
import * as sound from "./late-member.js";

describe("simulation of a member that applies late", function () {
  this.timeout(900_000);

  it("handles reach their files, and case variants exclude each other", async () => {
    assert.ok(await sound.playLateMember(1));
  });

  for (const [name, { breaks }] of Object.entries(LATE_MEMBER_BUGS))
    it(`finds the planted bug that ${breaks}`, async () => {
      const wrong = await planted<typeof sound>(name as BugName, import.meta.resolve("./late-member.js"));
      await assert.rejects(wrong.playLateMember(1), { checker: "late member" });
    });
});
