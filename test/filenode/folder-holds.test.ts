import assert from "node:assert/strict";
import { access } from "../../src/wire/access.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { noting } from "./held-commands.js";
import { guidOf, quiet, TestClient, type TestNode, World } from "./world.js";

/** Who makes many files in a folder gets it for a while: its node alone decides about new ones (semantics.md C7). */
describe("a folder that is held by one node", () => {
  let world: World;
  let n1: TestNode;
  let n2: TestNode;
  let alice: TestClient;
  let bob: TestClient;
  /** Names of the commands that alice's node has sent. */
  let sent: string[];

  const plain: Partial<v1.IOpenRequest> = {
    kind: v1.HandleKind.PLAIN,
    createGuid: null,
    unrecorded: true,
    desiredAccess: access.readData | access.writeData | access.delete,
    disposition: v1.Disposition.OVERWRITE_IF,
  };

  beforeEach(async () => {
    world = new World();
    world.init();
    sent = [];
    n1 = await world.start("n1", { coordinator: noting(world.coordinator.client(), sent) });
    n2 = await world.start("n2");
    alice = await TestClient.make(1).open(n1);
    bob = await TestClient.make(2, "bob").open(n2);
    await bob.must({ makeDirectory: { share: "demo", path: "d" } });
    for (const name of ["1", "2", "3"]) await save(`d/${name}`);
    await save("d/4");
    sent.length = 0;
  });

  async function save(path: string): Promise<void> {
    const open = await alice.openFile(path, plain);
    await alice.write(open, 0, path);
    await alice.must({ close: { handle: open.handle ?? null } });
  }

  const effects = () => [...world.coordinator.state.effects()];

  it("takes new files without a word to the log", async () => {
    for (let n = 5; n < 10; n++) await save(`d/${n}`);
    assert.deepEqual(sent, []);
    const file = await n2.vfs.open("d/9", { write: false });
    assert.equal(new TextDecoder().decode(await file.read(0, 10)), "d/9");
  });

  it("is held from its first file on where its client has made it after filling another", async () => {
    const made = await alice.openFile("e", {
      ...plain,
      disposition: v1.Disposition.CREATE,
      wantDirectory: true,
    });
    await alice.must({ close: { handle: made.handle ?? null } });
    sent.length = 0;
    for (const name of ["1", "2"]) await save(`e/${name}`);
    assert.deepEqual(sent, ["beginEffect"]);
  });

  it("is given back when another node opens a file in it, which is shared as its handle says", async () => {
    const open = await alice.openFile("d/5", { ...plain, shareMode: { read: true } });
    const reader = { createGuid: guidOf("bob"), disposition: v1.Disposition.OPEN };
    await bob.refused(ErrorCode.SHARING_VIOLATION, bob.openRequest("d/5", reader), {
      request: bob.requestId(),
    });
    assert.deepEqual(effects(), []);
    await alice.write(open, 0, "still mine");
    await alice.must({ close: { handle: open.handle ?? null } });
    const mine = await bob.openFile("d/5", reader);
    assert.equal(await bob.read(mine), "still mine");
  });

  it("lets one of two make a file that both want to make", async () => {
    const exclusive = { ...plain, disposition: v1.Disposition.CREATE };
    const both = await Promise.all([
      alice.ask(alice.openRequest("d/5", exclusive), { request: alice.requestId() }),
      bob.ask(bob.openRequest("d/5", exclusive), { request: bob.requestId() }),
    ]);
    const codes = both.map(({ error }) => (error ? ErrorCode[error.code ?? 0] : "made"));
    assert.deepEqual(new Set(codes), new Set(["OBJECT_NAME_COLLISION", "made"]));
  });

  it("is given back when its own client wants more of a file, which goes on as before", async () => {
    const open = await alice.openFile("d/5", plain);
    await alice.write(open, 0, "text");
    const handle = open.handle ?? null;
    await alice.must(
      { lock: { handle, elements: [{ offset: 0, length: 4, exclusive: true }] } },
      { request: alice.requestId() },
    );
    const rename = { rename: { handle, targetPath: "d/six" } };
    await alice.must(rename, { request: alice.requestId() });
    assert.equal(await alice.read(open), "text");
    await alice.must({ close: { handle } });
    assert.deepEqual(effects(), []);
  });

  it("cannot be removed or renamed while files are open in it", async () => {
    const open = await alice.openFile("d/5", plain);
    const rename = { rename: { share: "demo", path: "d", targetPath: "e" } };
    await bob.refused(ErrorCode.ACCESS_DENIED, rename, { request: bob.requestId() });
    await alice.must({ close: { handle: open.handle ?? null } });
    await bob.must(rename, { request: bob.requestId() });
  });

  it("is free when its node dies, with the files that were made", async () => {
    await alice.openFile("d/5", plain);
    world.kill(n1);
    await quiet();
    const open = await bob.openFile("d/5", { disposition: v1.Disposition.OPEN });
    assert.equal(await bob.read(open), "");
    assert.deepEqual(effects(), []);
  });

  it("is given back when nothing more is made in it", async () => {
    assert.equal(effects().length, 1);
    world.time.advance(1000);
    await quiet();
    assert.deepEqual(effects(), []);
  });

  it("is given back before its session's client is said to be away", async () => {
    await alice.openFile("d/5", plain);
    alice.hangUp();
    await quiet();
    assert.deepEqual(effects(), []);
    assert.deepEqual(
      [...world.coordinator.state.handles()].filter(({ state }) => state === 2),
      [],
    );
  });

  it("is not had where somebody else has something open", async () => {
    world.time.advance(1000);
    await quiet();
    await bob.openFile("d/1", { disposition: v1.Disposition.OPEN });
    await save("d/5");
    assert.deepEqual(effects(), []);
  });
});
