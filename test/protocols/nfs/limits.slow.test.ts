import assert from "node:assert/strict";
import { readNames } from "../../../src/protocols/nfs/operations/readdir.js";
import { limits } from "../../../src/wire/limits.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

describe("the limits of NFS", function () {
  this.timeout(120_000);
  const at = useNfs();

  it("clients of a node", async () => {
    const { a, world } = at;
    for (let i = 1; i < limits.nfsClientsMax; i++)
      await world.mount(`host-${i}`, `192.0.2.${10 + (i % 100)}`);
    const further = world.talker("further");
    const [{ clientId }] = await further.alone(ops.exchangeId("further", 1));
    assert.equal((await further.send([ops.createSession(clientId, 1)])).status, "NOSPC");
    await a.alone(ops.destroySession(a.sessionId));
    await a.alone(ops.destroyClientid(a.clientId));
    await further.mount();
  });

  it("entries of a directory", async () => {
    const listingOf = (count: number) =>
      readNames(
        async ({ after }) => {
          const from = Number(after);
          const length = Math.min(limits.namesPageMax, count - from);
          const entries = Array.from({ length }, (_, i) => ({ name: String(from + i) }));
          return { entries, after: String(from + length), more: from + length < count };
        },
        () => {},
      );
    assert.equal((await listingOf(limits.nfsListedNamesMax)).size, limits.nfsListedNamesMax);
    await assert.rejects(listingOf(limits.nfsListedNamesMax + 1), { status: "FBIG" });
  });
});
