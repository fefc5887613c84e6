import assert from "node:assert/strict";
import { TestClient } from "../../filenode/world.js";
import { type NfsTalker, type OpenFile, recordOf } from "./client.js";
import * as ops from "./operations.js";
import { HOST, type NfsWorld, useNfs } from "./world.js";

interface Case {
  /** The share has the open file `f` and the directory `d`. */
  readonly request: (a: NfsTalker, file: OpenFile) => Promise<ops.Operation[]> | ops.Operation[];
  readonly names: readonly string[];
  /** Whether another client finds `f` locked. */
  readonly locked?: boolean;
}

const inRoot = (operation: ops.Operation) => (a: NfsTalker) => [ops.putfh(a.root), operation];

const CASES: Readonly<Record<string, Case>> = {
  create: { request: inRoot(ops.open("g", { create: "guarded" })), names: ["d", "f", "g"] },
  mkdir: { request: inRoot(ops.mkdir("g")), names: ["d", "f", "g"] },
  symlink: { request: inRoot(ops.symlink("g", "f")), names: ["d", "f", "g"] },
  rename: { request: (a) => a.renaming(a.root, "d", a.root, "g"), names: ["f", "g"] },
  link: { request: (a, { fh }) => a.linking(fh, "g"), names: ["d", "f", "g"] },
  remove: { request: inRoot(ops.remove("f")), names: ["d"] },
  rmdir: { request: inRoot(ops.remove("d")), names: ["f"] },
  setattr: { request: (_, { fh }) => [ops.putfh(fh), ops.setattr({ mode: 0o600 })], names: ["d", "f"] },
  "second open": { request: inRoot(ops.open("f")), names: ["d", "f"] },
  downgrade: {
    request: (_, { fh, stateid }) => [ops.putfh(fh), ops.downgrade(stateid, ops.READ)],
    names: ["d", "f"],
  },
  close: { request: (_, { fh, stateid }) => [ops.putfh(fh), ops.close(stateid)], names: ["d", "f"] },
  lock: {
    request: (_, { fh, stateid }) => [ops.putfh(fh), ops.lock(stateid)],
    names: ["d", "f"],
    locked: true,
  },
  unlock: {
    request: async (a, { fh, stateid }) => [ops.putfh(fh), ops.unlock(await a.on(fh, ops.lock(stateid)))],
    names: ["d", "f"],
  },
};

const FAULTS: Readonly<Record<string, (world: NfsWorld) => unknown>> = {
  "its node dies": (world) => world.failOver(),
  "the address moves between living nodes": (world) => world.moveAddress(false),
  "its connection breaks": () => {},
};

describe("NFS through failovers", () => {
  const at = useNfs();

  for (const [fault, cause] of Object.entries(FAULTS))
    describe(`a response is lost and ${fault}`, () => {
      for (const [name, { request, names, locked }] of Object.entries(CASES))
        it(`${name} succeeds once`, async () => {
          const { a, world } = at;
          await a.mkdir("d");
          const file = await a.create("f");
          const operations = await request(a, file);
          a.loseNextResponse(() => cause(world));
          const results = await a.must(...operations);
          assert.deepEqual([a.connects, await a.list()], [2, names]);
          assert.equal(
            await (await world.mount("b")).statusOn(file.fh, ops.lockt()),
            locked ? "DENIED" : "OK",
          );
          if (name === "create") assert.equal((results[1] as OpenFile).isCreated, true);
          if (name === "second open") assert.equal((results[1] as OpenFile).stateid.readUInt32BE(), 2);
        });
    });

  it("a repeated remove leaves the file that another client has made since", async () => {
    const { a, world } = at;
    await a.put("f", "old");
    a.loseNextResponse(async () => {
      await world.failOver();
      await (await world.mount("b")).put("f", "new");
    });
    await a.on(a.root, ops.remove("f"));
    assert.equal(await a.read(await a.open("f")), "new");
  });

  it("a repeated remove succeeds although its directory has another path by then", async () => {
    const { a, world } = at;
    const directory = await a.mkdir("d");
    await a.put("f", "text", directory);
    a.loseNextResponse(async () => {
      await world.failOver();
      const b = await world.mount("b");
      await b.must(...b.renaming(b.root, "d", b.root, "e"));
    });
    await a.on(directory, ops.remove("f"));
    assert.deepEqual(await a.list(directory), []);
  });

  it("a repeated refusal is a refusal", async () => {
    const { a, world } = at;
    await a.put("f", "text");
    a.loseNextResponse(() => world.failOver());
    assert.equal(await a.statusOn(a.root, ops.open("f", { create: "guarded" })), "EXIST");
  });

  it("opens, locks and a working directory outlive all nodes, and a rename meanwhile", async () => {
    const { a, world } = at;
    const directory = await a.mkdir("in", await a.mkdir("d"));
    const file = await a.create("f", directory);
    const locked = await a.on(file.fh, ops.lock(file.stateid));
    const b = await world.mount("b");
    await b.must(...b.renaming(b.root, "d", b.root, "e"));
    for (let i = 0; i < 3; i++) {
      await world.failOver();
      await a.write(file, i, String(i));
      assert.equal(await b.statusOn(file.fh, ops.lockt()), "DENIED");
      assert.deepEqual(await a.list(directory), ["f"]);
    }
    const unlocked = await a.on(file.fh, ops.unlock(locked));
    assert.ok(unlocked.readUInt32BE() > locked.readUInt32BE());
    assert.equal(await a.read(file), "012");
  });

  it("a closed file is found at every node, however its filehandle was learned", async () => {
    const { a, world } = at;
    const other = await TestClient.make(1).open(world.nodeOf("n3"));
    const directory = await a.mkdir("d");
    const foreign = async (path: string) => {
      const { handle } = await other.openFile(path);
      await other.must({ close: { handle: handle ?? null } }, { request: other.requestId() });
    };
    const ways = [
      () => a.put("created", "text", directory),
      async () => (await a.must(ops.putfh(directory), ops.symlink("l", "x"), ops.getfh))[2],
      () => foreign("d/looked-up").then(() => a.lookUp("d/looked-up")),
      async () => {
        await foreign("d/listed");
        const { entries } = await a.on(directory, ops.readdir(0n));
        return entries.find(({ name }) => name === "listed")?.filehandle ?? assert.fail();
      },
    ];
    const filehandles: Buffer[] = [];
    for (const learn of ways) filehandles.push(await learn());
    await a.must(...a.renaming(directory, "created", a.root, "renamed"));
    await a.must(...a.renaming(a.root, "d", a.root, "e"));
    for (let i = 0; i < 3; i++) {
      await world.failOver();
      for (const fh of filehandles) assert.deepEqual((await a.on(fh, ops.getattr)).filehandle, fh);
    }
  });

  describe("while the name log cannot be written", () => {
    let file: OpenFile;
    let resume: () => void;
    beforeEach(async () => {
      const directory = await at.a.mkdir("d");
      const stalled = new Promise<void>((resolve) => (resume = resolve));
      at.world.storageFaults = (_operation, path, _phase, node) =>
        node === "n1" && path.startsWith(".holdfast/names") ? stalled : undefined;
      file = await at.a.create("f", directory);
      await at.a.write(file, 0, "text");
    });

    it("a file is opened and written, but its lookup and its close wait", async () => {
      const { a } = at;
      const waiting = [a.lookUp("d/f"), a.close(file)];
      const others = a.mkdir("e").then(() => a.list());
      assert.deepEqual(await Promise.race([...waiting, others]), ["d", "e"]);
      resume();
      await Promise.all(waiting);
    });

    it("the node that closes the file after a failover records its name", async () => {
      const { a, world } = at;
      await world.failOver();
      await a.on(file.fh, ops.close(file.stateid));
      await world.failOver();
      assert.equal((await a.on(file.fh, ops.getattr)).size, 4);
    });
  });

  it("a closed file that another protocol has renamed is stale, and has the same filehandle by its new name", async () => {
    const { a, world } = at;
    const fh = await a.put("f", "text");
    const other = await TestClient.make(1).open(world.nodeOf("n3"));
    await other.must(
      { rename: { share: "demo", path: "f", targetPath: "g" } },
      { request: other.requestId() },
    );
    assert.equal(await a.statusOn(fh, ops.getattr), "STALE");
    assert.deepEqual(await a.lookUp("g"), fh);
    assert.equal((await a.on(fh, ops.getattr)).size, 4);
  });

  it("a blocking lock goes on waiting at the next node", async () => {
    const { a, world } = at;
    const b = await world.mount("b");
    const [mine, theirs] = [await a.create("f"), await b.open("f")];
    const held = await b.on(theirs.fh, ops.lock(theirs.stateid));
    const waiting = a.on(mine.fh, ops.lock(mine.stateid, { blocks: true }));
    await b.status();
    await world.failOver();
    await b.on(theirs.fh, ops.unlock(held));
    await waiting;
    assert.equal(await b.statusOn(mine.fh, ops.lockt()), "DENIED");
  });

  it("a slot whose call was given up while it waited is of use again once that has ended", async () => {
    const { a, world } = at;
    const b = await world.mount("b");
    const [mine, theirs] = [await a.create("f"), await b.open("f")];
    const held = await b.on(theirs.fh, ops.lock(theirs.stateid));
    const waiting = [a.nextSequence(), ops.putfh(mine.fh), ops.lock(mine.stateid, { blocks: true })];
    const givenUp = world.connect().call(recordOf(waiting));
    await b.status();
    await world.failOver();
    assert.equal(await givenUp, null);
    assert.equal(await a.statusOn(a.root, ops.mkdir("d")), "DELAY");
    await b.on(theirs.fh, ops.unlock(held));
    await a.mkdir("d");
  });

  it("a resume takes the same number of commits for one open file and for 300", async () => {
    const { a, world } = at;
    const commitsOfReturn = async () => {
      await world.failOver();
      const before = world.revision;
      await a.status();
      return world.revision - before;
    };
    await a.create("first");
    const few = await commitsOfReturn();
    const files = await Promise.all(
      Array.from({ length: 60 }, async (_, i) => {
        for (let k = 1; k < 5; k++) await a.create(`f${i}.${k}`);
        return a.create(`f${i}`);
      }),
    );
    assert.equal(await commitsOfReturn(), few);
    const before = world.revision;
    await Promise.all(files.map((file) => a.read(file)));
    assert.equal(world.revision, before);
  });

  describe("a node that reads a request late does not run it", () => {
    const WAYS: Readonly<Record<string, (world: NfsWorld) => void>> = {
      "at a third node": (world) => void (world.serving = "n3"),
      "at the node that had its session": () => {},
    };
    for (const [where, goOn] of Object.entries(WAYS))
      it(`after the client has repeated it ${where}`, async () => {
        const { a, world } = at;
        const file = await a.create("f");
        const request = [a.nextSequence(7), ops.putfh(file.fh), ops.write(file.stateid, 0, "old")];
        const left = world.connect(HOST, "n2");
        await a.disconnect();
        goOn(world);
        assert.equal((await a.send(request)).status, "OK");
        await a.write(file, 0, "new");
        assert.equal(await left.call(recordOf(request)), null);
        assert.deepEqual([await a.read(file), a.connects], ["new", 2]);
      });

    it("on a connection from before its session left and came back", async () => {
      const { a, world } = at;
      const file = await a.create("f");
      const request = [a.nextSequence(7), ops.putfh(file.fh), ops.write(file.stateid, 0, "old")];
      const left = world.connect();
      for (const next of ["n2", "n1"]) {
        await a.disconnect();
        world.serving = next;
        if (next === "n2") assert.equal((await a.send(request)).status, "OK");
        await a.write(file, 0, "new");
      }
      assert.equal(await left.call(recordOf(request)), null);
      assert.equal(await a.read(file), "new");
    });
  });
});
