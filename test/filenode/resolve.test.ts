import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { interceptVfs } from "../../src/vfs/intercept.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { shareGate, ShareRoot } from "../../src/vfs/share-gate.js";
import { PART_NAMES } from "../../src/vfs/sorted-parts.js";
import { ThreadBudget } from "../../src/vfs/thread-budget.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { until } from "../until.js";
import { openBelow } from "./open-below.js";
import { TestClient, World } from "./world.js";

const share = "demo";

describe("the directory that resolve() opens", () => {
  let root: string;
  let posix: PosixVfs;
  let world: World;
  let client: TestClient;
  let other: TestClient;
  /** Runs once, when the first node has looked this path up and before it goes on. */
  let meddling: { readonly path: string; readonly run: () => Promise<unknown> } | null;

  const call = (by: TestClient, request: v1.IFileRequest) => by.must(request, { request: by.requestId() });

  beforeEach(async () => {
    root = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-resolve-")));
    mkdirSync(join(root, "a", "b"), { recursive: true });
    posix = await PosixVfs.open(root);
    meddling = null;
    const meddled = interceptVfs(posix, async ({ path }, run) => {
      const result = await run();
      const now = meddling;
      if (now?.path === path) {
        meddling = null;
        await now.run();
      }
      return result;
    });
    world = new World();
    world.init();
    client = await TestClient.make(1).open(await world.start("n1", { vfs: meddled }));
    other = await TestClient.make(2).open(await world.start("n2", { vfs: posix }));
  });

  afterEach(async () => {
    await posix.close();
    rmSync(root, { recursive: true });
  });

  const replacements: Record<string, readonly v1.IFileRequest[]> = {
    renamed: [{ rename: { share, path: "a/b", targetPath: "a/moved" } }],
    "moved with its parent": [
      { rename: { share, path: "a", targetPath: "moved" } },
      { makeDirectory: { share, path: "a" } },
    ],
    removed: [{ remove: { share, path: "a/b", directory: true } }],
  };
  const creations: Record<string, () => v1.IFileRequest> = {
    create: () => client.openRequest("a/b/new", { disposition: v1.Disposition.CREATE }),
    mkdir: () => ({ makeDirectory: { share, path: "a/b/new" } }),
    put: () => ({ put: { share, path: "a/b/new", size: 0 } }),
    rename: () => ({ rename: { share, path: "source", targetPath: "a/b/new" } }),
  };
  for (const [how, requests] of Object.entries(replacements))
    for (const [name, request] of Object.entries(creations))
      it(`is not used by a ${name} if another node has ${how} it before the intent`, async () => {
        writeFileSync(join(root, "source"), "");
        const run = async () => {
          for (const each of [...requests, { makeDirectory: { share, path: "a/b" } }])
            await call(other, each);
        };
        meddling = { path: "a/b/new", run };
        let done = false;
        const created = call(client, request()).finally(() => (done = true));
        await until("the call has ended", 30_000, () => (world.time.advance(10), done));
        await created;
        assert.equal(meddling, null);
        assert.ok(existsSync(join(root, "a", "b", "new")));
      });

  it("is closed when the call ends, however it ends", async () => {
    writeFileSync(join(root, "a", "b", "file"), "content");
    await client.must({ stat: { share, path: "A/B/FILE", ignoreCase: true } });
    await client.must({ list: { share, path: "a/b" } });
    await client.must({ fetch: { share, path: "a/b", names: ["file", "missing"] } });
    await client.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, { stat: { share, path: "a/b/missing" } });
    await client.refused(ErrorCode.OBJECT_PATH_NOT_FOUND, {
      stat: { share, path: "A/B/FILE/x/y", ignoreCase: true },
    });
    await client.refused(ErrorCode.OBJECT_NAME_COLLISION, { makeDirectory: { share, path: "a/b/file" } });
    assert.deepEqual(openBelow(root), []);
    await call(client, { rename: { share, path: "a/b/file", targetPath: "a/file" } });
    await until(
      "the rename has let go",
      30_000,
      () => (world.time.advance(10), openBelow(root).length === 0),
    );
  });

  it("stays behind every layer of the share", async () => {
    const current = new ShareRoot(share).replace(await PosixVfs.open(root));
    const claims: string[] = [];
    const group = () => (claims.push("claim"), "");
    const gate = shareGate(current, { budget: new ThreadBudget(3), group });
    const guarded = interceptVfs(gate, ({ kind }, run) =>
      kind === "change" ? Promise.reject(new Error("stopped")) : run(),
    );
    const outer = (await guarded.openDirectory?.("a")) ?? assert.fail("it has no directory handles");
    const inner = (await outer.vfs.openDirectory?.("a/b")) ?? assert.fail("it has no directory handles");
    await assert.rejects(inner.vfs.makeDirectory("a/b/c"), /stopped/);
    claims.length = 0;
    assert.equal(await inner.vfs.stat("a/b/c"), null);
    assert.equal(claims.length, 1);

    // After a remount, it keeps the old root until it is closed.
    current.replace(await PosixVfs.open(join(root, "a")));
    assert.ok(await inner.vfs.stat("a/b"));
    for (const directory of [outer, inner, inner]) directory.close();
    assert.deepEqual([await inner.vfs.stat("a"), (await inner.vfs.stat("b"))?.directory], [null, true]);
    current.replace(posix);
    await until("only the root is open", 30_000, () => openBelow(root).length === 0);
  });
});

describe("a listing", () => {
  it("ends in the directory where it began, although the share is remounted", async () => {
    const top = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-remount-")));
    try {
      mkdirSync(join(top, "other"));
      for (let i = 0; i < PART_NAMES; i++) writeFileSync(join(top, `${i}`), "");
      const current = new ShareRoot(share).replace(await PosixVfs.open(top));
      const other = await PosixVfs.open(join(top, "other"));
      const sizes = [];
      for await (const names of shareGate(current).names("")) {
        if (sizes.length === 0) current.replace(other);
        sizes.push(names.length);
      }
      await other.close();
      assert.deepEqual(sizes, [PART_NAMES, 1]);
    } finally {
      rmSync(top, { recursive: true });
    }
  });
});
