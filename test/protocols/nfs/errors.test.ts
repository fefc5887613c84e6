import assert from "node:assert/strict";
import { statusOf as smbStatusOf, statusName } from "../../../src/protocols/smb/wire/errors.js";
import { statusOf as httpStatusOf } from "../../../src/protocols/webdav/errors.js";
import type { MemoryOperation } from "../../../src/testing/memory/memory-vfs.js";
import { fileError } from "../../../src/vfs/posix-errors.js";
import { fromServiceError, toServiceError } from "../../../src/wire/grpc-errors.js";
import { limits } from "../../../src/wire/limits.js";
import { TestClient } from "../../filenode/world.js";
import type { NfsTalker, OpenFile } from "./client.js";
import * as ops from "./operations.js";
import { NfsWorld, useNfs } from "./world.js";

/** As node:fs throws it. Node 20 has no name for EDQUOT. */
const errorOf = (code: string) =>
  fileError(Object.assign(new Error(code), code === "EDQUOT" ? { errno: -122 } : { code }), "f");

function reject(world: NfsWorld, rejected: MemoryOperation, errno: string): void {
  world.storageFaults = (operation, path, phase) => {
    if (operation === rejected && phase === "before" && !path.startsWith(".holdfast")) throw errorOf(errno);
  };
}

type Request = (a: NfsTalker, file: OpenFile) => ops.Operation[];
const write: Request = (_, { fh, stateid }) => [ops.putfh(fh), ops.write(stateid, 0, "x")];
const truncate: Request = (_, { fh }) => [ops.putfh(fh), ops.setattr({ size: 100 })];
const create: Request = (a) => [ops.putfh(a.root), ops.open("g", { create: "guarded" })];
const mkdir: Request = (a) => [ops.putfh(a.root), ops.mkdir("g")];
const link: Request = (a, { fh }) => a.linking(fh, "g");

describe("NFS: an error of the storage", () => {
  const at = useNfs();

  for (const [operation, request, errno, status] of [
    ["write", write, "EFBIG", "FBIG"],
    ["write", write, "EDQUOT", "DQUOT"],
    ["sync", write, "EDQUOT", "DQUOT"],
    ["write", write, "ENOSPC", "NOSPC"],
    ["truncate", truncate, "EFBIG", "FBIG"],
    ["create", create, "EDQUOT", "DQUOT"],
    ["create", create, "ENAMETOOLONG", "NAMETOOLONG"],
    ["makeDirectory", mkdir, "EMLINK", "MLINK"],
    ["link", link, "EMLINK", "MLINK"],
  ] as const)
    it(`${errno} of ${operation} is ${status}, also when it is repeated at the next node`, async () => {
      const { a, world } = at;
      const operations = request(a, await a.create("f"));
      reject(world, operation, errno);
      assert.equal(await a.status(...operations), status);
      a.loseNextResponse(() => {
        // Only the log can tell the error then. A write is not in it.
        if (request !== write) world.storageFaults = () => {};
        return world.failOver();
      });
      assert.equal(await a.status(...operations), status);
    });

  it("keeps its code over gRPC, and has a status over SMB and WebDAV", () => {
    const seen = ["EFBIG", "EMLINK", "EDQUOT", "ENAMETOOLONG"].map((errno) => {
      const sent = toServiceError(errorOf(errno)) as Parameters<typeof fromServiceError>[0];
      const error = fromServiceError(sent);
      return [error.extras.errno, error.codeName, statusName(smbStatusOf(error)), httpStatusOf(error)];
    });
    assert.deepEqual(seen, [
      ["EFBIG", "LIMIT_EXCEEDED", "STATUS_FILE_TOO_LARGE", 413],
      ["EMLINK", "LIMIT_EXCEEDED", "STATUS_TOO_MANY_LINKS", 507],
      ["EDQUOT", "DISK_FULL", "STATUS_DISK_FULL", 507],
      ["ENAMETOOLONG", "OBJECT_NAME_INVALID", "STATUS_OBJECT_NAME_INVALID", 400],
    ]);
  });
});

const LONG = "x".repeat(limits.nameBytesMax);

/** Directories below `top`, in the last of which the name `f` is exactly at the limit. */
const TREES = {
  components: Array.from({ length: limits.pathDepthMax - 2 }, () => "d"),
  bytes: [...Array.from({ length: 15 }, () => LONG), "x".repeat(250)],
};

for (const [limit, names] of Object.entries(TREES))
  describe(`NFS: the limit on the ${limit} of a path`, () => {
    const at = useNfs();
    let last: Buffer;
    let above: Buffer;
    beforeEach(async () => {
      const { vfs } = at.world.nodeOf("n1");
      const parts = ["top", ...names];
      for (const [i] of parts.entries()) await vfs.makeDirectory(parts.slice(0, i + 1).join("/"));
      last = at.a.root;
      for (const name of parts) [, , last] = await at.a.must(ops.putfh(last), ops.lookup(name), ops.getfh);
      above = await at.a.mkdir("a");
    });
    const down = () => at.a.status(...at.a.renaming(at.a.root, "top", above, "top"));

    it("admits the longest, and gives NAMETOOLONG beyond", async () => {
      const { a } = at;
      const longest = await a.mkdir("f", last);
      for (const operation of [ops.mkdir("g"), ops.lookup("g"), ops.open("g", { create: "guarded" })])
        assert.equal(await a.statusOn(longest, operation), "NAMETOOLONG");
      assert.equal(await a.statusOn(last, ops.mkdir("fg")), limit === "bytes" ? "NAMETOOLONG" : "OK");
    });

    it("keeps a rename from taking an open file beyond it", async () => {
      const { a } = at;
      const file = await a.create("f", last);
      assert.equal(await down(), "NAMETOOLONG");
      assert.equal(await a.statusOn(file.fh, ops.getattr), "OK");
      assert.equal(await a.status(...a.renaming(a.root, "top", a.root, "pot")), "OK");
      await a.close(file);
      assert.equal(await a.status(...a.renaming(a.root, "pot", above, "top")), "OK");
    });

    it("gives NAMETOOLONG for what a rename has taken beyond it, until that is moved back", async () => {
      const { a, world } = at;
      const files = [await a.mkdir("f", last), await a.put("g", "text", last)];
      const statuses = async () => [
        await a.statusOn(files[0] as Buffer, ops.getattr),
        await a.statusOn(files[1] as Buffer, ops.getattr),
      ];
      assert.equal(await down(), "OK");
      assert.deepEqual(await statuses(), ["NAMETOOLONG", "NAMETOOLONG"]);
      await world.failOver();
      assert.deepEqual(await statuses(), ["NAMETOOLONG", "NAMETOOLONG"]);
      assert.deepEqual(await a.list(last), ["f", "g"]);
      await a.must(...a.renaming(above, "top", a.root, "top"));
      assert.deepEqual(await statuses(), ["OK", "OK"]);
    });
  });

describe("NFS: REMOVE", () => {
  const at = useNfs();

  it("is delayed if a file takes its directory's place meanwhile, and its retry removes the file", async () => {
    const { a, world } = at;
    const other = await TestClient.make(1).open(world.nodeOf("n3"));
    await a.mkdir("d");
    world.storageFaults = async (operation, path, phase) => {
      if (operation !== "stat" || path !== "d" || phase !== "after") return;
      world.storageFaults = () => {};
      await other.must({ remove: { share: "demo", path: "d", directory: true } });
      await other.must({ close: { handle: (await other.openFile("d")).handle ?? null } });
    };
    assert.equal(await a.statusOn(a.root, ops.remove("d")), "DELAY");
    await a.on(a.root, ops.remove("d"));
    assert.deepEqual(await a.list(), []);
  });

  it("is not delayed if the current filehandle is no directory", async () => {
    const { a } = at;
    assert.equal(await a.statusOn(await a.put("f", ""), ops.remove("d")), "NOTDIR");
  });
});
