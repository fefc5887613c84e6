import assert from "node:assert/strict";
import { access } from "../../../src/wire/access.js";
import { v1 } from "../../../src/wire/index.js";
import { isRemoved } from "../../../src/wire/paths.js";
import { guidOf, quiet, TestClient } from "../../filenode/world.js";
import { must, namesIn, notifyRequest, OPEN_DIRECTORY } from "../smb/requests.js";
import { client as smbClient } from "../smb/world.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

const [R, RH] = [1, 3];
const lease = { key: new Uint8Array(16).fill(9), state: RH, version: 2 };
const READING = { desiredAccess: access.readData, disposition: v1.Disposition.OPEN };
const DELETING = { ...READING, desiredAccess: access.readData | access.delete };

describe("NFS beside handles with SMB's rules that share deletion", () => {
  const at = useNfs();
  let other: TestClient;
  let d: Buffer;
  async function plant(): Promise<void> {
    other = await TestClient.make(1).open(at.world.nodeOf("n2"));
    d = await at.a.mkdir("d");
    await at.a.put("f", "old", d);
    await at.a.put("g", "new", d);
  }
  beforeEach(plant);

  const change = (request: v1.IFileRequest) =>
    at.world.until(other.must(request, { request: other.requestId() }));
  const move = () => at.a.status(...at.a.renaming(at.a.root, "d", at.a.root, "e"));
  const replace = () => at.a.status(...at.a.renaming(d, "g", d, "f"));
  const remove = () => at.a.statusOn(d, ops.remove("f"));
  async function hiddenNames(): Promise<string[]> {
    const names: string[] = [];
    for await (const part of at.world.nodeOf("n1").vfs.names(".holdfast", { withRemoved: true }))
      names.push(...part);
    return names.filter(isRemoved);
  }

  it("a watch of an SMB client goes on below a directory that is moved", async () => {
    const { a, world } = at;
    const watched = await a.mkdir("watched", d);
    const smb = await world.until(smbClient(world.smbAt("n3")));
    const { file } = await world.until(smb.create("d\\watched", OPEN_DIRECTORY));
    const notified = must(smb, notifyRequest(file));
    await quiet();
    assert.equal(await move(), "OK");
    await a.put("late", "", watched);
    assert.equal(namesIn((await world.until(notified)).body)[0], "late");
  });

  const CHANGES = [
    ["a rename above it", move, ["f", "g"], ["g"]],
    ["a rename over it", replace, ["f"], ["f"]],
    ["its removal", remove, ["g"], ["g"]],
  ] as const;
  for (const [name, run, names, namesAfterDelete] of CHANGES) {
    it(`a reader keeps its file through ${name} and a failover, and its close leaves nothing`, async () => {
      const file = await other.openFile("d/f", READING);
      assert.equal(await run(), "OK");
      assert.deepEqual(await at.a.list(d), names);
      assert.equal((await hiddenNames()).length, run === move ? 0 : 1);
      const { stat } = await other.must({ stat: { handle: file.handle ?? null } });
      assert.equal(stat?.info?.path, run === move ? "e/f" : "d/f");
      at.world.kill(at.world.nodeOf("n2"));
      await at.world.until(other.resume(at.world.nodeOf("n3")));
      const back = await other.reconnect(file, "d/f");
      assert.equal(await other.read(back), "old");
      await change({ close: { handle: back.handle ?? null } });
      assert.deepEqual([await at.a.list(d), await hiddenNames()], [names, []]);
    });

    it(`${name} waits until a client has stopped caching its handle`, async () => {
      const file = await other.openFile("d/f", { ...READING, lease });
      const status = run();
      while (other.notices.length === 0) assert.equal(await Promise.race([status, quiet()]), undefined);
      assert.equal(other.notices[0]?.leaseBreak?.breakTo, R);
      assert.equal((await at.world.nodeOf("n1").vfs.stat("d/f"))?.fileId, file.info?.fileId);
      await change({ ackLease: { key: lease.key, state: R } });
      assert.equal(await status, "OK");
    });

    it(`a delete that comes during ${name} takes its own file, and no other`, async () => {
      const { handle = null } = await other.openFile("d/f", DELETING);
      let deleted: Promise<unknown> | undefined;
      let waiting: string[] = [];
      at.world.storageFaults = async (call) => {
        if (call !== "rename" || deleted !== undefined) return;
        deleted = change({ setInfo: { handle, deleteOnClose: true } }).then(() =>
          change({ close: { handle } }),
        );
        for (let turns = 0; turns < 10; turns++) await quiet();
        waiting = [...at.world.coordinator.state.pending()].map(({ path }) => path);
      };
      assert.equal(await run(), "OK");
      assert.deepEqual(waiting, ["d/f"]);
      await deleted;
      assert.deepEqual([await at.a.list(d), await hiddenNames()], [namesAfterDelete, []]);
    });

    it(`a handle that does not share deletion stops ${name}`, async () => {
      await other.openFile("d/f", { ...READING, shareMode: { read: true, write: true } });
      assert.equal(await run(), "FILE_OPEN");
    });
  }

  it("the file that has replaced another is opened under the same lease key", async () => {
    const opening = { ...READING, lease: { ...lease, state: R } };
    await other.openFile("d/f", opening);
    assert.equal(await replace(), "OK");
    assert.equal(
      await other.read(await other.openFile("d/f", { ...opening, createGuid: guidOf("new") })),
      "new",
    );
  });

  it("a handle that ends with its node takes the replaced file along", async () => {
    await other.openFile("d/f", { ...READING, kind: v1.HandleKind.PLAIN });
    assert.equal(await replace(), "OK");
    assert.equal((await hiddenNames()).length, 1);
    at.world.kill(at.world.nodeOf("n2"));
    await quiet();
    assert.deepEqual([await at.a.list(d), await hiddenNames()], [["f"], []]);
  });

  it("a directory that is open with the right to delete takes renames", async () => {
    await other.openFile("d", DELETING);
    assert.equal(await replace(), "OK");
  });

  it("a handle that deletes its file on close stops renames", async () => {
    await other.openFile("d/f", { ...DELETING, deleteOnClose: true });
    assert.deepEqual([await move(), await replace()], ["FILE_OPEN", "FILE_OPEN"]);
  });
});
