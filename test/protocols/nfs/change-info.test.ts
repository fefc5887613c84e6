import assert from "node:assert/strict";
import { limits } from "../../../src/wire/limits.js";
import { close, delegatedWorld, plain } from "../../filenode/delegated-world.js";
import { quiet, TestClient } from "../../filenode/world.js";
import { NfsTalker } from "./client.js";
import * as ops from "./operations.js";
import { HOST, useNfs } from "./world.js";

describe("NFS: change_info4", () => {
  const at = useNfs();
  let directory: Buffer;
  let other: Buffer;
  /** At another node. */
  let b: NfsTalker;
  /** The change attribute that the first client has. */
  let cached: unknown;
  let names = 0;

  beforeEach(async () => {
    const { a, world } = at;
    directory = await a.mkdir("d", await a.mkdir("top"));
    other = await a.mkdir("other");
    for (const parent of [directory, other]) await a.put("f", "", parent);
    b = await new NfsTalker(async () => world.connect(HOST, "n2"), "b").mount();
    await b.lookUp("top/d");
    cached = (await a.on(directory, ops.getattr)).change;
  });

  /** Decides as Linux does. */
  function keepsCache({
    atomic,
    before,
    after,
  }: {
    atomic: boolean;
    before: bigint;
    after: bigint;
  }): boolean {
    const keeps = atomic && before === cached;
    cached = after;
    return keeps;
  }
  const keepsCacheAtMkdir = async () =>
    keepsCache((await at.a.on(directory, ops.mkdir(`new-${names++}`)))[0]);

  it("is atomic while one client alone changes a directory, whatever others do beside it", async () => {
    const { a } = at;
    assert.ok(await keepsCacheAtMkdir());
    await b.put("g", "", other);
    const [, , [source, target]] = await a.must(ops.putfh(directory), ops.savefh, ops.rename("f", "g"));
    assert.deepEqual(source, target);
    assert.ok(keepsCache(source));
    assert.ok(keepsCache((await a.on(directory, ops.open("h", { create: "guarded" }))).changeInfo));
    assert.ok(keepsCache(await a.on(directory, ops.remove("g"))));
  });

  const BETWEEN: Record<string, () => unknown> = {
    "another client's create": () => b.put("g", "", directory),
    "its removal": () => b.on(directory, ops.remove("f")),
    "its rename into the directory": () => b.must(...b.renaming(other, "f", directory, "g")),
    "its rename out of it": () => b.must(...b.renaming(directory, "f", other, "g")),
    "its link": async () =>
      b.must(ops.putfh(await b.lookUp("other/f")), ops.savefh, ops.putfh(directory), ops.link("g")),
    "its chmod": () => b.on(directory, ops.setattr({ mode: 0o775 })),
    "its create while the directory had another path": async () => {
      await at.a.must(...at.a.renaming(at.a.root, "top", at.a.root, "moved"));
      await b.put("g", "", directory);
      await at.a.must(...at.a.renaming(at.a.root, "moved", at.a.root, "top"));
    },
    "a create over another protocol": async () =>
      (await TestClient.make(9).open(at.world.nodeOf("n3"))).openFile("top/d/g"),
    "a change by the same host, whose response went to another of its caches": () =>
      at.a.mkdir("g", directory),
    "a failover": () => at.world.failOver(),
  };
  for (const [what, run] of Object.entries(BETWEEN))
    it(`makes the client drop its cache once after ${what}`, async () => {
      assert.ok(await keepsCacheAtMkdir());
      await at.world.until(Promise.resolve(run()));
      assert.deepEqual([await keepsCacheAtMkdir(), await keepsCacheAtMkdir()], [false, true]);
    });

  it("is repeated by GETATTR, unless a read barrier fails or brings another client's change", async () => {
    const isRepeated = async (barrier: () => Promise<boolean>) => {
      await keepsCacheAtMkdir();
      at.world.catchesUp = barrier;
      return (await at.a.on(directory, ops.getattr)).change === cached;
    };
    assert.equal(await isRepeated(async () => true), true);
    assert.equal(await isRepeated(async () => false), false);
    assert.equal(await isRepeated(() => b.on(directory, ops.remove("f")).then(() => true)), false);
  });

  it("is not atomic while another client's change has no outcome in the log", async () => {
    let finish: (() => void) | undefined;
    at.world.storageFaults = (operation, _path, phase, node) =>
      operation === "unlink" && node === "n2" && phase === "after"
        ? new Promise<void>((resolve) => (finish = resolve))
        : undefined;
    const removal = b.on(directory, ops.remove("f"));
    while (finish === undefined) await quiet();
    assert.equal(await keepsCacheAtMkdir(), false);
    finish();
    await removal;
  });

  it("makes a busy client drop its cache from time to time, for programs on the storage itself", async () => {
    at.world.pass(limits.nfsAtomicChangesMs - 1_000);
    assert.ok(await keepsCacheAtMkdir());
    at.world.pass(1_000);
    assert.deepEqual([await keepsCacheAtMkdir(), await keepsCacheAtMkdir()], [false, true]);
  });

  for (const end of ["returned", "lost"])
    it(`the log knows of a create under a delegation that is held, and then ${end}`, async () => {
      const { world, n1, alice, pass, freeze, delegations } = await delegatedWorld();
      const { state, revision } = world.coordinator;
      const isSoleWriter = (since: number) =>
        state.isSoleWriter({ share: "demo", path: "d", sessionId: 0 }, since);
      await close(alice, await alice.openFile("d/new", plain()));
      assert.equal(isSoleWriter(revision), false);
      if (end === "lost") {
        freeze();
        world.kill(n1);
      }
      while (delegations().length > 0) await pass(1_000);
      assert.deepEqual([isSoleWriter(revision), isSoleWriter(world.coordinator.revision)], [false, true]);
    });
});
