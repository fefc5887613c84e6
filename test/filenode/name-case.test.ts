import assert from "node:assert/strict";
import { MemoryVfs } from "../../src/testing/memory/memory-vfs.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { TestClient, World } from "./world.js";

/** Counts how often a directory is read. */
class Counting extends MemoryVfs {
  reads = 0;
  stats = 0;

  override stat(path: string): ReturnType<MemoryVfs["stat"]> {
    this.stats += 1;
    return super.stat(path);
  }

  override async *names(path: string): AsyncGenerator<readonly string[]> {
    this.reads += 1;
    yield* super.names(path);
  }
}

describe("names in other letters", () => {
  let world: World;
  let vfs: Counting;
  let alice: TestClient;
  let bob: TestClient;

  beforeEach(async () => {
    world = new World();
    world.init();
    vfs = new Counting(world.share, "n1");
    alice = await TestClient.make(1).open(await world.start("n1", { vfs }));
    bob = await TestClient.make(2).open(await world.start("n2"));
  });

  const make = async (client: TestClient, path: string, text = path) => {
    const open = await client.openFile(path);
    await client.write(open, 0, text);
    await client.must({ close: { handle: open.handle ?? null } });
  };
  const ignoreCase = { ignoreCase: true, createGuid: null };
  const existing = { ...ignoreCase, disposition: v1.Disposition.OPEN };
  const directory = (path: string) => bob.must({ makeDirectory: { share: "demo", path } });
  const names = async (path = "") => (await vfs.list(path, "", 100)).names;

  it("mean what stands there, and the answer has its name; the very name goes first", async () => {
    await directory("Docs");
    await make(bob, "Docs/readme.txt");
    const open = await alice.openFile("DOCS/README.TXT", existing);
    assert.equal(open.info?.path, "Docs/readme.txt");
    assert.equal(await alice.read(open), "Docs/readme.txt");
    await make(bob, "Docs/README.TXT");
    assert.equal((await alice.openFile("docs/README.TXT", existing)).info?.name, "README.TXT");
    const { stat } = await alice.must({ stat: { share: "demo", path: "docs/ReadMe.txt", ignoreCase: true } });
    assert.equal(stat?.info?.path, "Docs/README.TXT");
    const { list } = await alice.must({ list: { share: "demo", path: "docs", ignoreCase: true } });
    assert.equal(list?.entries?.length, 2);
    await alice.refused(ErrorCode.OBJECT_NAME_NOT_FOUND, {
      stat: { share: "demo", path: "Docs/ReadMe.txt" },
    });
  });

  it("are kept for what is new, in the folder as it stands; a missing folder is told", async () => {
    await directory("Docs");
    const open = await alice.openFile("dOCS/New.txt", ignoreCase);
    assert.equal(open.info?.path, "Docs/New.txt");
    const missing = alice.openRequest("nowhere/New.txt", ignoreCase);
    await alice.refused(ErrorCode.OBJECT_PATH_NOT_FOUND, missing);
    await alice.refused(ErrorCode.OBJECT_PATH_NOT_FOUND, alice.openRequest("docs/new.txt/x", ignoreCase));
  });

  it("are matched in each component by mkdir, put, fetch and remove, as is the name of the share", async () => {
    await directory("Caf\u00e9");
    const at = (path: string) => ({ share: "DEMO", path, ignoreCase: true });
    await alice.must({ makeDirectory: at("CAFE\u0301/Sub") });
    await alice.refused(ErrorCode.OBJECT_NAME_COLLISION, { makeDirectory: at("caf\u00e9/SUB") });
    await alice.must({ put: { ...at("caf\u00e9/sub/File"), content: Buffer.from("old"), size: 3 } });
    const staged = { ...at("caf\u00e9/SUB/FILE"), staged: new Uint8Array(16).fill(1) };
    await alice.must({ stage: { ...staged, data: Buffer.from("new") } });
    await alice.must({ put: { ...staged, size: 3 } });
    assert.deepEqual(await names("Caf\u00e9/Sub"), ["File"]);
    const { fetched } = await alice.must({ fetch: at("caf\u00e9/sub/file") });
    assert.equal(Buffer.from(fetched?.content ?? []).toString(), "new");
    const request = alice.requestId();
    const remove = at("caf\u00e9/sub/file");
    await alice.must({ remove }, { request });
    await alice.must({ remove }, { request, replay: true });
    await alice.must({ remove: { ...at("CAF\u00c9"), directory: true, tree: true } });
    assert.deepEqual(await names(), []);
    await alice.refused(ErrorCode.UNKNOWN_SHARE, { stat: { share: "demos", path: "" } });
  });

  it("cost a number of lookups that is linear in the depth", async () => {
    const depth = 40;
    for (let n = 1; n <= depth; n++) await directory(Array(n).fill("d").join("/"));
    vfs.stats = 0;
    await alice.must({ stat: { share: "demo", path: Array(depth).fill("D").join("/"), ignoreCase: true } });
    assert.ok(vfs.stats <= 3 * depth + 1, `${vfs.stats} stats`);
    assert.equal(vfs.reads, depth);
  });

  it("cost an open a number of lookups that is linear in the depth", async () => {
    const lookups = async (name: string, depth: number) => {
      const parts = Array<string>(depth).fill(name);
      for (let n = 1; n <= depth; n++) await directory(parts.slice(0, n).join("/"));
      const path = [...parts, "file"].join("/");
      await make(bob, path);
      vfs.stats = vfs.reads = 0;
      await alice.openFile(path.toUpperCase(), existing);
      return vfs.stats + vfs.reads;
    };
    const [shallow, deep] = [await lookups("a", 10), await lookups("b", 100)];
    assert.ok(shallow >= 10 && deep <= 10 * shallow, `${shallow}, then ${deep}`);
  });

  it("are renamed to other letters of themselves, and replace what has them", async () => {
    await make(bob, "readme");
    const rename = (path: string, targetPath: string, replace = false) => ({
      rename: { share: "demo", path, targetPath, replace, ignoreCase: true },
    });
    await alice.must(rename("ReadMe", "README"));
    assert.deepEqual(await names(), ["README"]);
    await make(bob, "other", "new");
    await alice.refused(ErrorCode.OBJECT_NAME_COLLISION, rename("OTHER", "readme"));
    await alice.must(rename("OTHER", "readme", true));
    assert.deepEqual(await names(), ["README"]);
    const open = await alice.openFile("readme", existing);
    assert.equal(await alice.read(open), "new");
    const link = { handle: open.handle ?? null, targetPath: "Second", ignoreCase: true };
    await alice.must({ link });
    await alice.refused(ErrorCode.OBJECT_NAME_COLLISION, { link: { ...link, targetPath: "SECOND" } });
  });

  it("do not part accents from their letters, and make no two letters of one", async () => {
    await make(bob, "Stra\u00dfe u\u0308ber");
    const found = async (path: string) =>
      (await alice.ask({ stat: { share: "demo", path, ignoreCase: true } })).error === undefined;
    assert.deepEqual([await found("stra\u00dfe \u00dcBER"), await found("STRASSE \u00dcBER")], [true, false]);
  });

  it("are found without reading the folder each time, also right after another node made or moved them", async () => {
    await directory("a");
    await make(bob, "a/one");
    const has = async (path: string) => {
      const { error } = await alice.ask({ stat: { share: "demo", path, ignoreCase: true } });
      return error === undefined;
    };
    for (let i = 0; i < 10; i++) assert.equal(await has(`a/MISSING-${i}`), false);
    await make(bob, "a/two");
    await bob.must({ rename: { share: "demo", path: "a/one", targetPath: "a/three" } });
    assert.deepEqual([await has("a/ONE"), await has("a/TWO"), await has("a/THREE")], [false, true, true]);
    assert.equal(vfs.reads, 1);
    await directory("b");
    await make(bob, "b/four");
    await bob.must({ rename: { share: "demo", path: "a", targetPath: "c" } });
    await bob.must({ rename: { share: "demo", path: "b", targetPath: "a" } });
    assert.deepEqual([await has("a/FOUR"), await has("a/TWO"), await has("C/TWO")], [true, false, true]);
    // Made past Holdfast.
    await vfs.create("a/five");
    world.time.advance(1_000);
    assert.equal(await has("a/FIVE"), true);
  });

  it("name the same call at its repeat, whatever stands there by then", async () => {
    await make(bob, "readme");
    const request = alice.requestId();
    const open = alice.openRequest("README", { ...existing, ignoreCase: true });
    const first = await alice.must(open, { request });
    await bob.must({ rename: { share: "demo", path: "readme", targetPath: "gone" } });
    const again = await alice.must(open, { request, replay: true });
    assert.deepEqual(again.open?.handle?.persistent, first.open?.handle?.persistent);
    await alice.must({ close: { handle: again.open?.handle ?? null } });
    const rename = { share: "demo", path: "GONE", targetPath: "There", ignoreCase: true };
    const second = alice.requestId();
    await alice.must({ rename }, { request: second });
    await alice.must({ rename }, { request: second, replay: true });
    assert.deepEqual(await names(), ["There"]);
  });
});
