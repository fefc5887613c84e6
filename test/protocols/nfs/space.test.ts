import assert from "node:assert/strict";
import { Attribute, readBitmap, writeBitmap } from "../../../src/protocols/nfs/attributes.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

describe("NFS: what df shows", () => {
  const at = useNfs();

  it("is the space of the directory, or of the file's directory", async () => {
    const home = await at.a.mkdir("home");
    const file = await at.a.put("file", "text", home);
    const asked: unknown[] = [];
    for (const { vfs } of at.world.nodes.values())
      vfs.space = async (directory) => ({
        totalBytes: asked.push(directory),
        freeBytes: 0,
        availableBytes: 0,
      });
    const statfs = ops.op(
      "GETATTR",
      (to) => writeBitmap(to, [Attribute.space_total]),
      (from) => [readBitmap(from), from.opaque(8)],
    );
    for (const fh of [at.a.root, home, file]) await at.a.on(fh, statfs);
    assert.deepEqual(asked, ["", "home", "home"]);
  });
});
