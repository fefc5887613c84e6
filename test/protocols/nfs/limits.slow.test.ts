import assert from "node:assert/strict";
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

  it("entries of a directory, which is not read beyond the limit", async () => {
    const { a, world } = at;
    const directory = await a.mkdir("d");
    let [count, read] = [2 * limits.nfsListedNamesMax, 0];
    for (const { vfs } of world.nodes.values())
      vfs.names = async function* () {
        for (read = 0; read < count; read += 1000)
          yield Array.from({ length: 1000 }, (_, i) => `${read + i}`);
      };
    assert.equal(await a.statusOn(directory, ops.readdir(0n)), "FBIG");
    assert.equal(read, limits.nfsListedNamesMax);
    count = limits.nfsListedNamesMax;
    assert.equal(await a.statusOn(directory, ops.readdir(2n ** 52n - 1n)), "OK");
  });
});
