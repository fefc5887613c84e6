import assert from "node:assert/strict";
import { connectOver, ErrorCode } from "../../src/client/index.js";
import { address, FakeCluster, reject } from "./fake-cluster.js";
import { SEED, World } from "./world.js";

describe(`client: whole files (SEED=${SEED})`, () => {
  async function start() {
    const world = new World();
    const cluster = new FakeCluster(world);
    const session = await world.settle(
      connectOver(cluster.network, world.runtime, { nodes: [address("n1")], witness: false }),
    );
    const read = async (file: string, options: { timeoutMs?: number } = {}) => {
      const parts: Uint8Array[] = [];
      for await (const piece of session.readFile(file, options)) parts.push(piece);
      return Buffer.concat(parts);
    };
    return { world, cluster, session, read };
  }

  /** The fake's chunk is 1024 bytes: sizes around its edges. */
  for (const size of [0, 1, 1_023, 1_024, 1_025, 10 * 1_024, 50_001])
    it(`writes and reads ${size} bytes`, async () => {
      const { world, cluster, session, read } = await start();
      const data = Buffer.from(world.runtime.random.bytes(size));
      assert.equal(await world.settle(session.writeFile("demo:/f", data)), size);
      assert.deepEqual(Buffer.from(cluster.files.get("f") ?? []), data);
      assert.deepEqual(await world.settle(read("demo:/f")), data);
    });

  it("puts pieces of any size together, and tells progress", async () => {
    const { world, cluster, session } = await start();
    const pieces = Array.from({ length: 50 }, (_, i) => Buffer.alloc(i * 37, i));
    const progress: number[] = [];
    await world.settle(session.writeFile("demo:/f", pieces, { onProgress: (bytes) => progress.push(bytes) }));
    const whole = Buffer.concat(pieces);
    assert.deepEqual(Buffer.from(cluster.files.get("f") ?? []), whole);
    assert.equal(progress.at(-1), whole.length);
    assert.deepEqual(
      progress,
      progress.toSorted((a, b) => a - b),
    );
  });

  it("finishes a put and a get through the death of the owner", async () => {
    const { world, cluster, session, read } = await start();
    const data = Buffer.from(world.runtime.random.bytes(300_000));
    cluster.link("n1").delayMs = 5;
    world.after(40, () => {
      cluster.kill("n1");
      world.after(900, () => cluster.giveTo("n2"));
    });
    await world.settle(session.writeFile("demo:/f", data));
    assert.equal(session.owner, "n2");
    cluster.link("n1").reachability = "up";
    cluster.link("n2").delayMs = 5;
    world.after(40, () => {
      cluster.kill("n2");
      world.after(900, () => cluster.giveTo("n3"));
    });
    assert.deepEqual(await world.settle(read("demo:/f")), data);
    assert.equal(session.owner, "n3");
  });

  for (const keeps of [false, true])
    it(`reads one version of a file that grows, or says that it was changed, ${keeps ? "beside what was kept" : "by a checksum"}`, async () => {
      const { world, cluster, session } = await start();
      const data = Buffer.from(world.runtime.random.bytes(20_000));
      const readWhile = async (change: (there: Buffer) => void) => {
        await session.writeFile("demo:/f", data);
        let kept = Buffer.alloc(0);
        const holds = async (offset: number, piece: Uint8Array) =>
          kept.subarray(offset, offset + piece.length).equals(piece);
        for await (const piece of session.readFile("demo:/f", keeps ? { holds } : {})) {
          if (kept.length === 0) {
            const there = Buffer.concat([data, Buffer.from("more")]);
            change(there);
            cluster.files.set("f", there);
          }
          kept = Buffer.concat([kept, piece]);
        }
        return kept;
      };
      assert.deepEqual(await world.settle(readWhile(() => {})), Buffer.concat([data, Buffer.from("more")]));
      const changed = readWhile((there) => there.fill(0, 100, 200));
      await assert.rejects(world.settle(changed), /changed while it was read/);
    });

  for (const wasAway of [true, false])
    it(`reads with a handle that ends soon, and ${wasAway ? "goes on when it was away for longer" : "not beyond its close by others"}`, async () => {
      const { world, cluster, session, read } = await start();
      const data = Buffer.from(world.runtime.random.bytes(300_000));
      await world.settle(session.writeFile("demo:/f", data));
      const opensBefore = cluster.requests("open").length;
      cluster.link("n1").delayMs = 5;
      const reading = read("demo:/f", { timeoutMs: 5_000 });
      await world.until(() => cluster.requests("read").length > 0);
      for (const fake of cluster.handles.values()) fake.open = false;
      if (!wasAway) return assert.rejects(world.settle(reading), { codeName: "FILE_CLOSED" });
      cluster.kill("n1");
      world.after(6_000, () => cluster.giveTo("n2"));
      assert.deepEqual(await world.settle(reading), data);
      const opens = cluster.requests("open").slice(opensBefore);
      assert.deepEqual(
        opens.map(({ request }) => request.open?.timeoutMs),
        [5_000, 5_000],
      );
      assert.ok([...cluster.handles.values()].every((fake) => !fake.open));
    });

  it("reads with a handle that lasts as long as any other", async () => {
    const { world, cluster, session, read } = await start();
    await world.settle(session.open("demo:/f"));
    await world.settle(read("demo:/f"));
    const [usual, ofReader] = cluster.requests("open").map(({ request }) => request.open?.timeoutMs);
    assert.equal(ofReader, usual);
  });

  for (const rejection of [
    "OBJECT_NAME_NOT_FOUND",
    "OBJECT_PATH_NOT_FOUND",
    "SHARING_VIOLATION",
    "ACCESS_DENIED",
  ] as const) {
    const codeName = rejection === "ACCESS_DENIED" ? rejection : "FILE_NOT_AVAILABLE";
    it(`ends with ${codeName} when it comes back to ${rejection}`, async () => {
      const { world, cluster, read } = await start();
      cluster.files.set("f", Buffer.alloc(300_000));
      cluster.link("n1").delayMs = 5;
      const reading = read("demo:/f");
      await world.until(() => cluster.requests("read").length > 0);
      for (const fake of cluster.handles.values()) fake.open = false;
      cluster.interfere = ({ open }) => (open ? reject(ErrorCode[rejection], "no") : null);
      cluster.kill("n1");
      world.after(6_000, () => cluster.giveTo("n2"));
      await assert.rejects(world.settle(reading), { codeName });
      await assert.rejects(world.settle(read("demo:/f")), { codeName: rejection });
    });
  }

  it("notices a change that keeps the size and the millisecond", async () => {
    const { world, cluster, read } = await start();
    cluster.files.set("f", Buffer.alloc(3_000, 1));
    cluster.interfere = ({ stat }) => {
      if (!stat) return null;
      cluster.files.set("f", Buffer.alloc(3_000, 2));
      return { stat: { info: { size: 3_000, modifiedTicks: 1 } } };
    };
    await assert.rejects(world.settle(read("demo:/f")), /changed while it was read/);
  });

  it("makes a plain folder at a node that stages no empty one", async () => {
    const { world, cluster, session } = await start();
    Object.defineProperty(session, "putsWhole", { value: true });
    cluster.interfere = ({ stage }) => (stage ? { write: {} } : null);
    await world.settle(session.mkdir("demo:/d", { mode: 0o700 }));
    assert.equal(cluster.requests("stage").at(-1)?.request.stage?.discard, true);
    assert.equal(cluster.requests("makeDirectory")[0]?.request.makeDirectory?.staged?.length, 0);
  });

  it("closes its handle when the reader stops early", async () => {
    const { world, cluster, session } = await start();
    await world.settle(session.writeFile("demo:/f", Buffer.alloc(100_000, 1)));
    const firstOnly = async () => {
      for await (const piece of session.readFile("demo:/f")) return piece.length;
      return 0;
    };
    assert.equal(await world.settle(firstOnly()), 1_024);
    assert.equal(cluster.effects.filter((effect) => effect === "close f").length, 2);
  });

  it("gives the source's own error, and closes the handle", async () => {
    const { world, cluster, session } = await start();
    const source = async function* () {
      yield Buffer.alloc(2_000);
      throw new Error("the source broke");
    };
    await assert.rejects(world.settle(session.writeFile("demo:/f", source())), /the source broke/);
    assert.ok(cluster.effects.includes("close f"));
  });
});
