import assert from "node:assert/strict";
import { chmod, mkdir, mkdtemp, readdir, rm, stat, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { performEffect } from "../../src/filenode/effects/index.js";
import type { Mount } from "../../src/vfs/shares/mounts.js";
import { type ExtendedAttributes, extendedAttributes } from "../../src/vfs/extended-attributes.js";
import { inodeMetadata } from "../../src/vfs/metadata.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import { checkContent } from "../../src/node/preflight/share-content.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { TestClient, World } from "../filenode/world.js";

const K = v1.EffectKind;

describe("what other programs keep in a share", () => {
  let root: string;
  let vfs: PosixVfs;
  let attributes: ExtendedAttributes;

  beforeEach(async () => {
    attributes = (await extendedAttributes()) ?? assert.fail("koffi is not installed");
    root = await mkdtemp(join(tmpdir(), "holdfast-others-"));
    vfs = await PosixVfs.open(root);
  });
  afterEach(async () => {
    await vfs.close();
    await rm(root, { recursive: true });
  });

  describe("extended attributes", () => {
    const KEPT = {
      "user.DOSATTRIB": "dos",
      "user.DosStream.Zone:$DATA": "zone",
      "user.empty": "",
      "user.M\xe4rz": "x",
    };

    for (const [what, record, mode] of [
      ["a put", { kind: K.EFFECT_PUT, replace: true, length: 3 }, 0o644],
      ["a supersede", { kind: K.EFFECT_SUPERSEDE }, 0o644],
      ["a fence", { kind: K.EFFECT_FENCE }, 0o644],
      ["the fence of a read-only file", { kind: K.EFFECT_FENCE }, 0o444],
    ] as const)
      it(`pass to the new file of ${what}`, async () => {
        const path = join(root, "f");
        await writeFile(path, "old");
        for (const [name, value] of Object.entries(KEPT))
          await attributes.set(path, name, Buffer.from(value));
        await chmod(path, mode);
        const fileId = (await vfs.stat("f"))?.fileId ?? "";
        const outcome = await performEffect(vfs, { ...record, id: 1, path: "f", fileId }, Buffer.from("new"));
        assert.notEqual(outcome.fileId, fileId);
        for (const [name, value] of Object.entries(KEPT))
          assert.equal(String(await attributes.get(path, name)), value);
        assert.equal((await stat(path)).mode & 0o777, mode);
      });

    it("that cannot be read or written are an error, and not taken for absent", async () => {
      await writeFile(join(root, "f"), "");
      const marks = (await inodeMetadata()) ?? assert.fail("koffi is not installed");
      await assert.rejects(marks.readLater(join(root, "f", "below")), { code: "ENOTDIR" });
      await assert.rejects(marks.change(join(root, "missing"), { marks: 2 }), { code: "ENOENT" });
      assert.equal(await attributes.get(join(root, "f"), "user.none"), null);
    });
  });

  describe("a directory .snap", () => {
    const on = (type: string, ...options: string[]) =>
      PosixVfs.open(
        root,
        undefined,
        async (): Promise<Mount> => ({ point: root, type, source: "", options }),
      );

    beforeEach(async () => {
      await mkdir(join(root, "d/.snap/monday"), { recursive: true });
      await writeFile(join(root, "d/.snap/monday/f"), "deleted since");
    });

    for (const type of ["ceph", "fuse.ceph-fuse"])
      it(`is out of reach on ${type}`, async () => {
        const ceph = await on(type);
        const rejected = { code: ErrorCode.ACCESS_DENIED, message: /the storage's snapshots/ };
        await assert.rejects(ceph.stat("d/.snap"), rejected);
        await assert.rejects(ceph.list("d/.snap", "", 10), rejected);
        await assert.rejects(ceph.statAll("d/.snap", ["monday"]), rejected);
        await assert.rejects(ceph.open("d/.snap/monday/f", { write: false }), rejected);
        await assert.rejects(ceph.makeDirectory("d/.snap/tuesday"), rejected);
        await assert.rejects(ceph.rename("d/.snap/monday", "taken"), rejected);
        await ceph.makeDirectory("d/.snapshots");
        await ceph.close();
      });

    it("is an ordinary one elsewhere, and where the mount names its snapshots otherwise", async () => {
      const ceph = await on("ceph", "snapdirname=.old");
      for (const each of [vfs, ceph])
        assert.deepEqual((await each.list("d/.snap", "", 10)).names, ["monday"]);
      await assert.rejects(ceph.stat("d/.old"), { code: ErrorCode.ACCESS_DENIED });
      await ceph.close();
    });
  });

  it("odd names are listed, read, renamed and removed, beside what is not served", async () => {
    const names = [
      "M\uFFFDrz",
      "a\\b",
      "Inc.",
      "end ",
      "Icon\r",
      "two\nlines",
      "\x01",
      '<>:"|?*',
      "\uFEFFbom",
    ];
    for (const name of names) await writeFile(join(root, name), name);
    await writeFile(Buffer.from(`${root}/M\xe4rz`, "latin1"), "Latin-1");
    await symlink("nowhere", join(root, "link"));
    const world = new World();
    world.init();
    const client = await TestClient.make(1).open(await world.start("n1", { vfs }));
    // As over the wire.
    const must = async (request: v1.IFileRequest) => {
      const sent = Object.assign({}, v1.FileRequest.decode(v1.FileRequest.encode(request).finish()));
      const response = await client.must(sent, { request: client.requestId() });
      return v1.FileResponse.decode(v1.FileResponse.encode(response).finish());
    };
    const share = "demo";
    const { list } = await must({ list: { share, path: "" } });
    assert.deepEqual(list?.entries?.map(({ name }) => name).toSorted(), names.toSorted());
    for (const path of names) {
      const { fetched } = await must({ fetch: { share, path } });
      assert.equal(Buffer.from(fetched?.content ?? []).toString(), path);
      await must({ rename: { share, path, targetPath: `${path}${path}` } });
      await must({ remove: { share, path: `${path}${path}` } });
    }
    assert.equal((await readdir(root)).filter((name) => name !== ".holdfast").length, 2);
  });

  describe("check host", () => {
    const lines = async (entries = 100) =>
      (await checkContent("share demo", root, { entries, ms: 60_000 })).map(
        ({ result, text }) => `${result}: ${text}`,
      );

    beforeEach(async () => {
      await mkdir(join(root, ".holdfast"));
      await mkdir(join(root, "d"));
      await writeFile(join(root, "d/f"), "");
    });

    it("counts what will not be served, with an example of each kind", async () => {
      for (const name of ["link", "d/link"]) await symlink("..", join(root, name));
      await writeFile(Buffer.from(`${root}/d/M\xe4rz`, "latin1"), "");
      await writeFile(join(root, "d/.holdfastrc"), "");
      assert.deepEqual((await lines()).toSorted(), [
        'warn: names that are not UTF-8 are not served (convmv converts them): 1 of its 6 entries, such as "d/M\uFFFDrz"',
        'warn: names that begin with .holdfast are not served: 1 of its 6 entries, such as "d/.holdfastrc"',
        'warn: symbolic links are served only over NFS, or with followSymlinks: 2 of its 6 entries, such as "link"',
      ]);
    });

    it("says whether it has seen all", async () => {
      assert.deepEqual(await lines(2), ["ok: nothing among its 2 entries is left out"]);
      assert.deepEqual(await lines(1), ["ok: nothing among the first 1 entry is left out"]);
    });
  });
});
