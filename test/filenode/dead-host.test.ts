import assert from "node:assert/strict";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { v1 } from "../../src/wire/index.js";
import { call } from "./delegated-world.js";
import { hiddenNames } from "./effects/operations.js";
import { gated } from "./gated.js";
import { syncedContent } from "./synced-content.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

const share = "demo";
const parentOf = (path: string) => path.slice(0, Math.max(0, path.lastIndexOf("/")));
const READS = new Set(["stat", "open", "read", "list", "syncDirectory"]);

/** As on CephFS: what a dead host has changed hangs, and its directories take no change. Alice is at n1, Bob at n2. */
async function started() {
  const world = new World();
  world.init();
  const builder = new MemoryVfs(world.share, "builder");
  for (const path of ["alice", "bob", ".holdfast", ".holdfast/node-n1", ".holdfast/node-n2"])
    await builder.makeDirectory(path);
  for (const path of ["", ".holdfast"]) await builder.syncDirectory(path);
  const changedByN1 = new Set<string>();
  let hangs = false;
  const start = (name: string) => {
    const storage = new MemoryVfs(world.share, name, (operation, path, phase) => {
      if (phase === "after") return undefined;
      if (name === "n1" && hangs) return new Promise(() => {});
      const isChange = !READS.has(operation);
      if (name === "n1" && isChange) changedByN1.add(path);
      const isHeld = (held: string) => held === path || (isChange && parentOf(held) === parentOf(path));
      return hangs && [...changedByN1].some(isHeld) ? new Promise(() => {}) : undefined;
    });
    const nodeDirectory = () => `.holdfast/node-${name}`;
    return world.start(name, { vfs: Object.assign(gated(storage), { nodeDirectory }) });
  };
  const [n1, n2] = [await start("n1"), await start("n2")];
  const alice = await TestClient.make(1).open(n1);
  const bob = await TestClient.make(2, "bob").open(n2);
  const die = () => {
    hangs = true;
    world.kill(n1);
  };
  return { world, builder, n1, n2, alice, bob, die, changedByN1 };
}

const putSmall = (client: TestClient, path: string, text: string) =>
  call(client, { put: { share, path, size: text.length, content: Buffer.from(text) } });
const stage = (client: TestClient, path: string, offset: number, text: string) =>
  client.must({ stage: { share, path, staged: guidOf(path), offset, data: Buffer.from(text) } });
const putStaged = (client: TestClient, path: string, size: number) =>
  call(client, { put: { share, path, staged: guidOf(path), size } });

async function assertEnds(work: () => Promise<unknown>): Promise<void> {
  assert.equal(await Promise.race([work().then(() => "ends"), quiet().then(() => "hangs")]), "ends");
}

describe("a dead host that the storage has not given up", () => {
  it("keeps no other node from its puts and its other operations with temporary names", async () => {
    const { world, alice, bob, die } = await started();
    await putSmall(alice, "alice/file", "hers");
    die();
    await assertEnds(async () => {
      for (const text of ["new", "replaced"]) await putSmall(bob, "bob/small", text);
      await stage(bob, "bob/large", 0, "staged");
      await putStaged(bob, "bob/large", 6);
      await bob.openFile("bob/superseded");
      await bob.openFile("bob/small", { disposition: v1.Disposition.SUPERSEDE });
      await call(bob, { makeDirectory: { share, path: "bob/tree" } });
      await call(bob, { remove: { share, path: "bob/tree", tree: true } });
    });
    await quiet();
    assert.deepEqual(hiddenNames(world.share), []);
    assert.equal(await syncedContent(world, "bob/large"), "staged");
  });

  for (const how of ["with their session", "one by one"])
    it(`leaves threads to others while its clients reconnect handles in many directories, ${how}`, async () => {
      const { builder, n1, n2, bob, die } = await started();
      const stranded = [];
      for (let i = 0; i < 100; i++) {
        await builder.makeDirectory(`home-${i}`);
        const client = await TestClient.make(10 + i).open(n1);
        const path = `home-${i}/file`;
        const handleId = (await client.openFile(path)).handle?.persistent ?? null;
        stranded.push({ client, reconnect: { handleId, createGuid: guidOf(path), persistent: true, path } });
      }
      const own = await bob.openFile("bob/open");
      die();
      for (const { client, reconnect } of stranded)
        if (how === "one by one") void client.resume(n2).then(() => client.ask({ reconnect }));
        else {
          client.dial(n2);
          void client.ask({ attach: { resume: { context: client.context() }, reconnects: [reconnect] } });
        }
      await quiet();
      await assertEnds(async () => {
        await bob.write(own, 0, "text");
        await bob.write(await bob.openFile("bob/new"), 0, "text");
      });
    });
});

describe("nodes with a directory each", () => {
  it("continue an upload that another node has begun, and leave nothing of it", async () => {
    const { world, n1, n2, alice } = await started();
    await stage(alice, "alice/continued", 0, "first ");
    await stage(alice, "alice/complete", 0, "all");
    world.kill(n1);
    await alice.resume(n2);
    await stage(alice, "alice/continued", 6, "second");
    await putStaged(alice, "alice/continued", 12);
    await putStaged(alice, "alice/complete", 3);
    assert.deepEqual(hiddenNames(world.share), []);
    assert.equal(await syncedContent(world, "alice/continued"), "first second");
    assert.equal(await syncedContent(world, "alice/complete"), "all");
  });

  it("replace a file that has a temporary name left in another node's, and do not write into it", async () => {
    const { builder, alice, bob } = await started();
    await putSmall(alice, "bob/file", "old");
    await builder.link("bob/file", ".holdfast/node-n1/e1");
    await putSmall(bob, "bob/file", "newer");
    assert.equal((await builder.stat(".holdfast/node-n1/e1"))?.size, 3);
  });
});
