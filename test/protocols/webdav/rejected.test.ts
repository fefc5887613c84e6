import assert from "node:assert/strict";
import {
  chmodSync,
  existsSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
  rmSync,
} from "node:fs";
import { DirectoryRight, FileRights } from "../../../src/acl/rights.js";
import type { Vfs } from "../../../src/vfs/api.js";
import { access } from "../../../src/wire/access.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";
import { AclWorld, patchOf } from "./acl-world.js";
import { lock, LOCK_BODY } from "./ask.js";

const ALL = access.all;
const READS = { anna: ALL, ben: FileRights.read };

describe("a WebDAV request on a tree", function () {
  this.timeout(120_000);
  let at: AclWorld;
  /** Runs before each of these calls of the storage. */
  let onCall: (call: string, ...paths: string[]) => void;

  const storage = (vfs: Vfs): Vfs =>
    new Proxy(vfs, {
      get(target, call: string) {
        const method: unknown = Reflect.get(target, call);
        if (typeof method !== "function") return method;
        return (...args: string[]) => {
          if (call !== "names")
            return (async () => (onCall(call, ...args), method.apply(target, args) as unknown))();
          onCall(call, ...args);
          return method.apply(target, args) as unknown;
        };
      },
    });

  beforeEach(async () => {
    onCall = () => {};
    at = await AclWorld.start({ storage });
    at.write(
      "/demo/from/a",
      "/demo/from/sub/b",
      "/demo/to/thesis",
      "/demo/to/sub/c",
      "/other/to/thesis",
      "/archive/to/x",
    );
    for (const path of ["/demo/to", "/other/to"]) await at.ask("ben", "PROPPATCH", path, {}, patchOf("mine"));
  });
  afterEach(() => at.world.destroy());

  const rejected = (status: number, method: string, from: string, destination: string) =>
    at.rejected(status, "ben", method, from, { destination });
  const ONTO = ["/demo/to", "/other/to"];

  describe("that is rejected has changed nothing", () => {
    it("with a source that the user may only read", async () => {
      await at.allow("/demo", READS);
      await at.allow("/demo/to", { ben: ALL });
      for (const to of [...ONTO, "/other/new", "/demo/to/sub"]) await rejected(403, "MOVE", "/demo/from", to);
      await rejected(403, "MOVE", "/demo/from/a", "/other/to/thesis");
      await rejected(403, "MOVE", "/demo/from/a", "/demo/to/sub");
    });

    it("with a destination that the user may delete, and not create", async () => {
      await at.allow("/demo/to", { ben: FileRights.read });
      await at.allow("/demo/to/sub", { ben: ALL });
      for (const method of ["COPY", "MOVE"]) await rejected(403, method, "/demo/from", "/demo/to/sub");
    });

    it("with a member that the user may not read or delete", async () => {
      await at.allow("/demo/from/sub", { anna: ALL });
      for (const to of ONTO) await rejected(403, "COPY", "/demo/from", to);
      for (const to of ["/other/to", "/other/new"]) await rejected(403, "MOVE", "/demo/from", to);
      for (const method of ["COPY", "MOVE"]) await rejected(403, method, "/other/to", "/demo/from");
      await at.rejected(403, "ben", "DELETE", "/demo/from");
    });

    it("with a read-only member or share", async () => {
      chmodSync(at.at("/demo/from/sub/b"), 0o444);
      assert.match(
        (await at.rejected(403, "ben", "DELETE", "/demo/from")).body,
        /from\/sub\/b: it is read-only/,
      );
      await rejected(403, "MOVE", "/demo/from", "/other/to");
      await rejected(403, "MOVE", "/demo/from/sub/b", "/other/to/thesis");
      for (const method of ["COPY", "MOVE"]) await rejected(403, method, "/demo/to", "/demo/from");
      for (const method of ["COPY", "MOVE"]) await rejected(403, method, "/demo/to", "/archive/to");
      await rejected(403, "MOVE", "/archive/to", "/demo/to");
    });

    it("with a member that another client has open or locked", async () => {
      await at.hold("/demo/from/sub/b", {});
      await lock(`${at.node.url}/demo/to/thesis`, { user: "ben" }).then(async (token) => {
        const headers = { destination: "/demo/to", if: `</demo/to/thesis> (<${token}>)` };
        for (const method of ["COPY", "MOVE"]) await at.rejected(423, "ben", method, "/demo/from", headers);
      });
      for (const method of ["COPY", "MOVE"]) {
        await rejected(423, method, "/demo/from", "/other/to");
        await rejected(423, method, "/other/to", "/demo/from");
        await rejected(423, method, "/other/to", "/demo/to");
      }
      await at.rejected(423, "ben", "DELETE", "/demo/from");
      await at.hold("/demo/from/a", { read: true });
      await rejected(423, "MOVE", "/demo/from/a", "/other/to/thesis");
      await rejected(423, "MOVE", "/demo/from/a", "/demo/to/sub");
    });

    it("with a link to a directory in what it would have to copy", async () => {
      symlinkSync("../to", at.at("/demo/from/link"));
      for (const method of ["COPY", "MOVE"]) await rejected(403, method, "/demo/from", "/other/to");
    });

    it("when the storage fills up halfway", async () => {
      onCall = (call, path) => {
        if (call === "open" && path === "from/sub/b") throw new HoldfastError(ErrorCode.DISK_FULL, "full");
      };
      for (const to of ONTO) await rejected(507, "COPY", "/demo/from", to);
    });

    it("when a member stays unavailable", async () => {
      onCall = (call, path) => {
        if (call !== "open" || path !== "from/sub/b") return;
        at.world.skip(4_000);
        throw new HoldfastError(ErrorCode.FILE_NOT_AVAILABLE, "its holder is away");
      };
      await rejected(503, "COPY", "/demo/from", "/demo/to");
    });

    it("if it is a part of a file, and a lock covers only its end", async () => {
      const size = limits.pieceBytesMax + 10;
      writeFileSync(at.at("/demo/big"), "o".repeat(size));
      const anna = await at.session("anna");
      const shareMode = { read: true, write: true };
      const { open } = await anna({
        open: { share: "demo", path: "big", desiredAccess: 3, shareMode, disposition: v1.Disposition.OPEN },
      });
      const elements = [{ offset: size - 1, length: 1, exclusive: true }];
      await anna({ lock: { handle: open?.handle ?? null, elements } });
      const put = [
        "ben",
        "PUT",
        "/demo/big",
        { "content-range": `bytes 0-${size - 1}/*` },
        "n".repeat(size),
      ] as const;
      await at.rejected(423, ...put);
      await anna({ close: { handle: open?.handle ?? null } });
      assert.equal((await at.ask(...put)).status, 204);
    });

    it("and one that has added a file to a drop box is not rejected", async () => {
      await at.allow("/demo/from", { anna: ALL, ben: DirectoryRight.addFile });
      await at.rejected(403, "ben", "PUT", "/demo/from/part", { "content-range": "bytes 0-1/4" }, "ab");
      assert.equal((await at.ask("ben", "PUT", "/demo/from/essay", {}, "text")).status, 201);
    });
  });

  it("replaces its destination, with the properties, and leaves nothing else", async () => {
    await at.ask("ben", "PROPPATCH", "/demo/from", {}, patchOf("moved along"));
    for (const [method, from, destination] of [
      ["COPY", "/demo/from", "/demo/to"],
      ["MOVE", "/demo/to", "/demo/from"],
      ["MOVE", "/demo/from", "/other/to"],
    ] as const) {
      assert.equal((await at.ask("ben", method, from, { destination })).status, 204);
      assert.deepEqual(readdirSync(at.at(destination), { recursive: true, encoding: "utf8" }).sort(), [
        "a",
        "sub",
        "sub/b",
      ]);
      assert.match((await at.ask("ben", "PROPFIND", destination, { depth: "0" })).body, /moved along/);
    }
    const names = (share: string) => readdirSync(at.at(share)).filter((name) => !name.startsWith("."));
    assert.deepEqual([names("/demo"), names("/other")], [[], ["to"]]);
  });

  it("to another share deletes only what it has copied, while clients go on", async () => {
    at.write("/demo/from/z/last", "/demo/from/z/gone");
    onCall = (call, path) => {
      if (call !== "open" || !path.startsWith("from/z/")) return;
      onCall = () => {};
      at.write("/demo/from/sub/new");
      writeFileSync(at.at("/demo/from/a"), "changed");
      rmSync(at.at("/demo/from/z/gone"));
    };
    const { status, body } = await at.ask("ben", "MOVE", "/demo/from", { destination: "/other/new" });
    assert.equal(status, 207);
    assert.deepEqual(body.match(/\/demo[^<]*/g), ["/demo/from/a", "/demo/from/sub/"]);
    assert.deepEqual(readdirSync(at.at("/demo/from"), { recursive: true, encoding: "utf8" }).sort(), [
      "a",
      "sub",
      "sub/new",
    ]);
    assert.equal(readFileSync(at.at("/other/new/z/last"), "utf8"), "/demo/from/z/last");
  });

  it("is deleted although a client removes a part of it meanwhile, or the storage is full", async () => {
    onCall = (call, path) => {
      if (call === "names" && path === "from/sub") rmSync(at.at("/demo/from/sub"), { recursive: true });
      if (call === "rename" && path === "to") throw new HoldfastError(ErrorCode.DISK_FULL, "full");
    };
    for (const path of ["/demo/from", "/demo/to"]) {
      assert.equal((await at.ask("ben", "DELETE", path)).status, 204);
      assert.equal(existsSync(at.at(path)), false);
    }
  });

  it("removes a link, and nothing behind it", async () => {
    symlinkSync("../to", at.at("/demo/from/inner"));
    symlinkSync("to", at.at("/demo/link"));
    assert.equal((await at.ask("ben", "DELETE", "/demo/from")).status, 204);
    assert.equal((await at.ask("ben", "MOVE", "/demo/link", { destination: "/other/new" })).status, 201);
    for (const path of ["/demo/to", "/other/new"])
      assert.deepEqual(readdirSync(at.at(path), { recursive: true, encoding: "utf8" }).sort(), [
        "sub",
        "sub/c",
        "thesis",
      ]);
    assert.equal(existsSync(at.at("/demo/link")), false);
  });

  it("meets the locks of the files that a link leads to", async () => {
    symlinkSync("to", at.at("/demo/link"));
    const token = await lock(`${at.node.url}/demo/link/sub`);
    for (const path of ["/demo/to/sub", "/demo/link/sub"]) {
      await at.rejected(423, "ben", "PUT", `${path}/new`, {}, "");
      await at.rejected(423, "ben", "DELETE", `${path}/c`);
      await at.rejected(423, "ben", "LOCK", `${path}/c`, {}, LOCK_BODY);
      assert.ok((await at.ask("anna", "PROPFIND", `${path}/c`)).body.includes(token));
      assert.equal((await at.ask("anna", "PUT", `${path}/c`, { if: `(<${token}>)` }, "")).status, 204);
    }
    assert.equal((await at.ask("anna", "UNLOCK", "/demo/link/sub", { "lock-token": token })).status, 204);
  });
});
