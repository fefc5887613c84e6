import assert from "node:assert/strict";
import { FileType } from "../../../src/protocols/nfs/wire/opcodes.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { UID } from "./client.js";
import * as ops from "./operations.js";
import { useNfs } from "./world.js";

describe("NFS: special files", () => {
  const at = useNfs();
  const CASES = [
    ["symbolic link", ops.symlink("new", "f"), FileType.NF4LNK, 0o777, "SYMLINK"],
    ["FIFO", ops.mknod("new", FileType.NF4FIFO), FileType.NF4FIFO, 0o640, "WRONG_TYPE"],
    ["socket", ops.mknod("new", FileType.NF4SOCK), FileType.NF4SOCK, 0o640, "WRONG_TYPE"],
  ] as const;

  for (const [name, create, type, mode, ofOpen] of CASES) {
    it(`a ${name} gets its owner from the next node, if the first dies right after making it`, async () => {
      const { a, world } = at;
      world.storageFaults = (operation, path, phase) => {
        if (operation !== "create" || path !== "new" || phase !== "after") return;
        world.storageFaults = () => {};
        world.kill(world.nodeOf("n1"));
        world.moveAddress();
      };
      const [, , made] = await a.must(ops.putfh(a.root), create, ops.getattr);
      assert.deepEqual([a.connects, made.type, made.mode, made.owner], [2, type, mode, String(UID)]);
      assert.equal(await a.statusOn(a.root, ops.open("new")), ofOpen);
    });

    it(`a ${name} is not made if there is no space for its owner`, async () => {
      const { a, world } = at;
      world.storageFaults = (operation) => {
        if (operation === "setAttributes") throw new HoldfastError(ErrorCode.DISK_FULL, "no space");
      };
      assert.deepEqual([await a.statusOn(a.root, create), await a.list()], ["NOSPC", []]);
    });
  }
});
