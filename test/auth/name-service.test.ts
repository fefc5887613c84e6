import assert from "node:assert/strict";
import { NameService } from "../../src/auth/host/name-service.js";

/** A host that knows the user as `name`, lists no groups for her, and finds nothing after `responses` lookups. */
function idsAt(name: string, { hasWinbind = false, responses = Infinity } = {}) {
  const service = new NameService(async ([, , database]) => {
    if (database !== "passwd") return { failure: "", stdout: `${name}\n` };
    return responses-- > 0
      ? { failure: "", stdout: `${name}:*:1103:513::/:/bin/sh\n` }
      : { failure: "ended with exit code 2", stdout: "", exitCode: 2 };
  }, hasWinbind);
  return service.user("OFFICE\\anna");
}

describe("a domain user for whom the name service lists no groups", () => {
  it("has her primary group with SSSD, which does not list that", async () => {
    const ids = { uid: 1103, gid: 513, gids: [513] };
    assert.deepEqual(await idsAt("anna"), ids);
    assert.deepEqual(await idsAt("anna@office.test", { hasWinbind: true }), ids);
  });

  it("is not found if the service has stopped since the first lookup, or is winbind, which lists it", async () => {
    await assert.rejects(idsAt("anna@office.test", { responses: 1 }), /not found/);
    await assert.rejects(idsAt("OFFICE\\anna"), /no groups found/);
    await assert.rejects(idsAt("anna", { hasWinbind: true }), /no groups found/);
  });
});
