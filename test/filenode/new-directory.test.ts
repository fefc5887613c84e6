import assert from "node:assert/strict";
import { ErrorCode } from "../../src/wire/errors.js";
import { TestClient, type TestNode, World } from "./world.js";

const STAGED = new Uint8Array(16).fill(3);
const DIRECTORY = { share: "demo", path: "photos", staged: STAGED };

describe("a folder that comes with its files", () => {
  let node: TestNode;
  let client: TestClient;

  beforeEach(async () => {
    const world = new World();
    world.init();
    node = await world.start("n1");
    client = await TestClient.make(1).open(node);
  });

  const stage = (...names: string[]) =>
    client.must({
      stage: {
        ...DIRECTORY,
        files: names.map((name) => ({
          name,
          content: Buffer.from(`of ${name}`),
          modifiedMs: 1_600_000_000_000,
        })),
      },
    });
  const make = () => ({ makeDirectory: DIRECTORY });
  const once = () => ({ request: client.requestId() });
  const left = async () => (await node.vfs.list(".holdfast", "", 10)).names;

  it("stands there with all of them at once", async () => {
    await stage("a", "b");
    // A message may come again.
    await stage("b", "c");
    assert.equal(await node.vfs.stat("photos"), null);
    await client.must(make(), once());
    for (const name of ["a", "b", "c"]) {
      const { fetched } = await client.must({ fetch: { share: "demo", path: `photos/${name}` } });
      assert.deepEqual(
        [fetched?.info?.modifiedMs, Buffer.from(fetched?.content ?? []).toString()],
        [1_600_000_000_000, `of ${name}`],
      );
    }
    assert.deepEqual(await left(), []);
  });

  it("is refused where something stands, and leaves nothing behind when it is given up", async () => {
    await client.must({ makeDirectory: { share: "demo", path: "photos" } }, once());
    await stage("a");
    await client.refused(ErrorCode.OBJECT_NAME_COLLISION, make(), once());
    assert.deepEqual((await node.vfs.list("photos", "", 10)).names, []);
    await client.must({ stage: { ...DIRECTORY, discard: true } });
    assert.deepEqual(await left(), []);
  });

  it("holds names only, and none that lead elsewhere", async () => {
    for (const name of ["", "..", "a/b", ".holdfast"]) {
      const files = [{ name, content: new Uint8Array(1) }];
      await client.refused(ErrorCode.OBJECT_NAME_INVALID, { stage: { ...DIRECTORY, files } });
    }
  });
});
