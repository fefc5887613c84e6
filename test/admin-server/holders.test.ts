import assert from "node:assert/strict";
import { subjectOf } from "../../src/access/subject.js";
import { View } from "../../src/access/views.js";
import { listHandles } from "../../src/admin-server/lists.js";
import { userOf } from "../../src/wire/handle-user.js";
import { HandleRow } from "../../src/state/tables/handle-row.js";
import type { SessionRow } from "../../src/state/tables/sessions.js";
import { v1 } from "../../src/wire/index.js";
import * as ops from "../protocols/nfs/operations.js";
import { NfsWorld } from "../protocols/nfs/world.js";

describe("who holds a file", () => {
  let world: NfsWorld;
  async function start(): Promise<void> {
    world = await NfsWorld.start();
    world.export("demo", { modes: true, nfs: [{ from: "192.0.2.0/24", squash: "none" }] });
    const client = (await world.mount()).as(0);
    const team = await client.mkdir("team");
    await client.on(team, ops.setattr({ mode: 0o777 }));
    for (const name of ["teams", "demo:x", "two\nlines"]) await client.create(name);
    await client.as(2001).create("plan", team);
  }
  const list = (filterPath: string) =>
    listHandles(world.coordinator.state, { filterPath }, new View(subjectOf({}), () => []), async () => {});
  async function holders(name: string): Promise<string[]> {
    const { handles, sessions } = await list(name);
    return (handles ?? []).map((handle) => `${userOf(handle, sessions?.[0])} ${handle.path}`);
  }

  it("is found by each name that is printed for it, and by its directory", async () => {
    await start();
    for (const name of ["demo:/team/plan", "demo:team/plan", "/team/plan", "team", "demo:/team/"])
      assert.deepEqual(await holders(name), ["uid:2001 team/plan"], name);
    assert.deepEqual(await holders("demo:x"), ["uid:0 demo:x"]);
    assert.deepEqual(await holders("demo:/two?lines"), ["uid:0 two\nlines"]);
    assert.equal((await holders("demo:/")).length, 4);
    assert.deepEqual(await holders("demo:/tea"), []);
    await assert.rejects(holders("dmeo:/team"), /no node serves a share "dmeo"/);
  });

  it("is stored, and root is told from no uid", () => {
    for (const uid of [0, 2001, undefined]) {
      const stored = v1.HandleRecord.decode(v1.HandleRecord.encode({ uid: uid ?? null }).finish());
      assert.equal(HandleRow.fromRecord(stored, { r: { id: 1 } } as SessionRow).toRecord(false).uid, uid);
    }
  });
});
