import assert from "node:assert/strict";
import { chmodSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { extendedAttributes } from "../../src/vfs/extended-attributes.js";
import { access } from "../../src/wire/access.js";
import { Attribute } from "../../src/wire/attributes.js";
import { v1 } from "../../src/wire/index.js";
import { useDiskShare } from "../filenode/disk-share.js";
import { PosixCaller } from "../filenode/posix-caller.js";

const at = (path: string) => ({ share: "demo", path });
const ATTRIBUTE = "user.holdfast.posix";

describe("modes that would give rights", () => {
  const disk = useDiskShare({});
  const stored = (path: string) => statSync(disk.at(path)).mode & 0o7777;
  const attributes = async () => (await extendedAttributes()) ?? assert.fail("koffi is missing");

  async function start() {
    const { n1, n2, bob } = await disk.start();
    const [client, other] = [await PosixCaller.at(n1, 3), await PosixCaller.at(n2, 4)];
    const chmod = (path: string, mode: number) =>
      client.must({ setAttributes: { ...at(path), posix: { mode } } });
    const shown = async (path: string) => (await other.stat(path)).posix?.mode;
    return { client, other, bob, chmod, shown };
  }

  it("a client makes no file setuid or setgid, and a directory keeps setgid", async () => {
    const { client, chmod, shown } = await start();
    const { info } = await client.openFile("f", { posix: { mode: 0o6755, uid: 0 } });
    assert.deepEqual([info?.posix?.mode, await shown("f"), stored("f")], [0o755, 0o755, 0o755]);
    const { stat } = await chmod("f", 0o7555);
    assert.deepEqual([stat?.info?.posix?.mode, await shown("f"), stored("f")], [0o1555, 0o1555, 0o755]);
    assert.equal((await (await attributes()).get(disk.at("f"), ATTRIBUTE))?.readUInt32LE(), 0o1555);
    await client.must({ makeDirectory: { ...at("d"), posix: { mode: 0o2775 } } });
    assert.equal(await shown("d"), 0o2775);
  });

  it("neither bit is shown where release 0.2.0 has stored it, or the storage has it", async () => {
    const names = Array.from({ length: 20 }, (_, i) => `f${i}`);
    for (const [i, name] of names.entries()) {
      writeFileSync(disk.at(name), "");
      chmodSync(disk.at(name), i % 2 ? 0o6755 : 0o755);
      // Mode 6755, uid 0, no gid.
      if (i % 4 === 0)
        await (await attributes()).set(
          disk.at(name),
          ATTRIBUTE,
          Buffer.from("ed0d000000000000ffffffff", "hex"),
        );
    }
    const { other, shown } = await start();
    assert.deepEqual([await shown("f0"), await shown("f1")], [0o755, 0o755]);
    // So many entries are read by a worker thread.
    const { list } = await other.must({ list: at("") });
    assert.deepEqual(
      list?.entries?.map(({ posix }) => posix?.mode),
      names.map(() => 0o755),
    );
  });

  it("a client's content does not get the bits of the file that it replaces", async () => {
    writeFileSync(disk.at("f"), "old");
    chmodSync(disk.at("f"), 0o6755);
    const { bob } = await start();
    await bob.must({ put: { ...at("f"), content: Buffer.from("new"), size: 3 } });
    assert.deepEqual([readFileSync(disk.at("f"), "utf8"), stored("f")], ["new", 0o755]);
  });

  it("the mode of a share's root is shown, and does not reach the storage", async () => {
    const { chmod, shown } = await start();
    for (const mode of [0o755, 0o2777, 0, 0o700]) {
      await chmod("", mode);
      assert.deepEqual([await shown(""), stored("")], [mode, 0o700]);
    }
  });

  it("nor does the read-only attribute of the root, which would keep out the node; that of another directory does", async () => {
    const { bob } = await start();
    mkdirSync(disk.at("d"), 0o700);
    for (const [path, mode] of Object.entries({ "": 0o700, d: 0o500 })) {
      const request = { desiredAccess: access.writeAttributes, disposition: v1.Disposition.OPEN };
      const { open } = await bob.must({ open: { ...at(path), ...request, wantDirectory: true } });
      await bob.must({ setInfo: { handle: open?.handle ?? null, attributes: Attribute.READ_ONLY } });
      const { stat } = await bob.must({ stat: at(path) });
      assert.deepEqual([(stat?.info?.attributes ?? 0) & Attribute.READ_ONLY, stored(path)], [1, mode]);
    }
  });
});
