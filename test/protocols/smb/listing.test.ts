import assert from "node:assert/strict";
import { mock } from "node:test";
import { SMB2_QUERY_INFO } from "../../../src/protocols/smb/wire/header.js";
import {
  STATUS_INFO_LENGTH_MISMATCH,
  STATUS_INVALID_PARAMETER,
  STATUS_NO_MORE_FILES,
} from "../../../src/protocols/smb/wire/status.js";
import { context, fixed, PASSWORD, SmbClient } from "./client.js";
import { list, listRequest, must, namesIn, OPEN_DIRECTORY, send } from "./requests.js";
import { client, SmbWorld } from "./world.js";

const CREATE_GUID = Buffer.alloc(16, 0xc5);
const PERSISTENT = Buffer.from([2, 0, 0, 0]);
const [RESTART_SCANS, RETURN_SINGLE_ENTRY] = [1, 2];

describe("SMB: listings and free space", () => {
  it("an entry that has not fitted comes with the next request, once", async () => {
    const anna = await client(await new SmbWorld().server());
    await anna.create("a long name");
    for (const pattern of ["a long name", "a l*"]) {
      const { file } = await anna.create("", OPEN_DIRECTORY);
      const small = listRequest(file, pattern);
      small.body.writeUInt32LE(16, 28);
      assert.equal((await send(anna, small)).status, STATUS_INFO_LENGTH_MISMATCH);
      assert.deepEqual(namesIn((await must(anna, listRequest(file, pattern))).body), ["a long name"]);
      assert.equal((await send(anna, listRequest(file, pattern))).status, STATUS_NO_MORE_FILES);
    }
  });

  for (const failsOver of [false, true])
    it(`a listing does not go on with other names after ${failsOver ? "a failover" : "a reconnect"}`, async () => {
      const world = new SmbWorld();
      const [first, second] = [await world.server("n1"), await world.server("n2")];
      const anna = await client(first);
      for (const name of ["d\\", "d\\0.doc", "d\\1.tmp", "d\\2.tmp"])
        assert.equal((await anna.create(name, { options: name.endsWith("\\") ? 1 : 0 })).status, 0);
      const durable = Buffer.concat([Buffer.alloc(4), PERSISTENT, Buffer.alloc(8), CREATE_GUID]);
      const { file } = await anna.create("d", {
        ...OPEN_DIRECTORY,
        contexts: context.list(["DH2Q", durable]),
      });
      assert.deepEqual(namesIn((await must(anna, listRequest(file, "*.tmp", RETURN_SINGLE_ENTRY))).body), [
        "1.tmp",
      ]);

      if (failsOver) world.lose("n1");
      else anna.connection.end();
      const again = new SmbClient(failsOver ? second : first, anna.guid);
      await again.negotiate();
      await again.logon("anna", PASSWORD, anna.sessionId);
      await again.connectTree();
      const back = await again.create("d", {
        contexts: context.list(["DH2C", Buffer.concat([file, CREATE_GUID, PERSISTENT])]),
      });
      assert.equal(back.status, 0);
      assert.equal((await send(again, listRequest(back.file, ""))).status, STATUS_INVALID_PARAMETER);
      const restarted = await must(again, listRequest(back.file, "*.tmp", RESTART_SCANS));
      assert.deepEqual(namesIn(restarted.body), ["1.tmp", "2.tmp"]);
      assert.equal((await send(again, listRequest(back.file, ""))).status, STATUS_NO_MORE_FILES);
    });

  /** A directory d of 3,000 files, and how often the storage is asked for its names and for the stats of some. */
  async function largeDirectory() {
    const world = new SmbWorld();
    const anna = await client(await world.server());
    const { vfs } = world.nodes.get("n1") ?? assert.fail();
    const names = Array.from({ length: 3_000 }, (_, i) => `${1_000 + i}.tmp`);
    await vfs.makeDirectory("d");
    for (const name of names) await vfs.create(`d/${name}`);
    const { file } = await anna.create("d", OPEN_DIRECTORY);
    const spies = [mock.method(vfs, "list"), mock.method(vfs, "names")];
    const reads = () => spies.reduce((sum, spy) => sum + spy.mock.callCount(), 0);
    return { anna, vfs, names, file, reads, statAll: mock.method(vfs, "statAll").mock };
  }

  it("a directory is read once for all pages, and again for a restart", async () => {
    const { anna, vfs, names, file, reads } = await largeDirectory();
    const listed = namesIn((await must(anna, listRequest(file, "*.tmp"))).body);
    await vfs.unlink(`d/${names.pop()}`);
    while (listed.length < names.length)
      listed.push(...namesIn((await must(anna, listRequest(file, ""))).body));
    assert.equal((await send(anna, listRequest(file, ""))).status, STATUS_NO_MORE_FILES);
    assert.deepEqual([listed, reads()], [names, 1]);
    await vfs.create("d/0.tmp");
    assert.equal(namesIn((await must(anna, listRequest(file, "", RESTART_SCANS))).body)[0], "0.tmp");
  });

  it("the search for a single entry does not take a call for each name before it", async () => {
    const { anna, file, statAll } = await largeDirectory();
    const found = await must(anna, listRequest(file, "39*", RETURN_SINGLE_ENTRY));
    const next = await must(anna, listRequest(file, "", RETURN_SINGLE_ENTRY));
    assert.deepEqual([found.body, next.body].map(namesIn), [["3900.tmp"], ["3901.tmp"]]);
    assert.ok(statAll.callCount() < 20, `${statAll.callCount()} calls`);
  });

  it("a search does not stat the names that lack its text", async () => {
    const { anna, statAll } = await largeDirectory();
    assert.deepEqual(await list(anna, "d", "?777.T*"), ["1777.tmp", "2777.tmp", "3777.tmp"]);
    assert.equal(statAll.calls.flatMap(({ arguments: [, names] }) => names).length, 3);
  });

  it("the size is that of the open directory, or of the open file's", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server());
    const { vfs } = world.nodes.get("n1") ?? assert.fail();
    await vfs.makeDirectory("home");
    const asked: unknown[] = [];
    vfs.space = async (directory) => ({ totalBytes: asked.push(directory), freeBytes: 0, availableBytes: 0 });
    const forAttributes = { ...OPEN_DIRECTORY, access: 0x80 };
    for (const { file } of [
      await anna.create("HOME", forAttributes),
      await anna.create("home\\a"),
      await anna.create("b"),
    ])
      await anna.must(SMB2_QUERY_INFO, fixed(41, { u8_2: 2, u8_3: 7, u32_4: 32, b_24: file }));
    assert.deepEqual(asked, ["home", "home", ""]);
  });

  it("blocks that are reserved for root do not count as free", async () => {
    const world = new SmbWorld();
    const anna = await client(await world.server());
    const { vfs } = world.nodes.get("n1") ?? assert.fail();
    vfs.space = async () => ({ totalBytes: 250 * 4_096, freeBytes: 240 * 4_096, availableBytes: 78 * 4_096 });
    const { file } = await anna.create("", OPEN_DIRECTORY);
    const { body } = await anna.must(SMB2_QUERY_INFO, fixed(41, { u8_2: 2, u8_3: 7, u32_4: 32, b_24: file }));
    assert.deepEqual(
      [8, 16, 24].map((at) => body.readBigUInt64LE(at)),
      [250n, 78n, 78n],
    );
  });
});
