import assert from "node:assert/strict";
import { Subject } from "../../src/access/subject.js";
import { View } from "../../src/access/views.js";

describe("the delegations of a session", () => {
  it("are shown only for shares that the caller may use", () => {
    const no = () => false;
    const mayUse = (_: string, share: string) => share === "public";
    const eve = new Subject("eve", "", { isMember: no, isConfigured: no, isOperator: no, mayUse });
    const delegations = ["public", "private"].map((share) => ({ share, path: "plans" }));
    const shown = new View(eve, () => ["public", "private"]).session({ principal: "anna", delegations });
    assert.deepEqual(shown.delegations, [{ share: "public", path: "plans" }]);
  });
});
