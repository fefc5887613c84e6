import assert from "node:assert/strict";
import { chmodSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { WEBDAV_METHODS } from "../../../src/access/table.js";
import { FileRights } from "../../../src/acl/rights.js";
import { access } from "../../../src/wire/access.js";
import { until } from "../../until.js";
import { AclWorld, patchOf } from "./acl-world.js";
import { hrefsIn, lock, LOCK_BODY } from "./ask.js";

const ALL = access.all;
const OWNED = LOCK_BODY.replace("anna", "laptop-of-anna");
const BODIES: Readonly<Record<string, string>> = {
  PUT: "new",
  LOCK: LOCK_BODY,
  PROPPATCH: patchOf("forged"),
};

describe("WebDAV on a share with ACLs", function () {
  this.timeout(120_000);
  let at: AclWorld;
  afterEach(() => at.world.destroy());

  const noteFor = async (user: string, path: string) =>
    /<note[^>]*>([^<]*)/.exec((await at.ask(user, "PROPFIND", path, { depth: "0" })).body)?.[1];

  /** anna's directory, with properties and locks. ben may list the root, which tells him the attributes of its entries. */
  async function start(ben: number, aclMode: "on" | "access-based" = "on"): Promise<string> {
    at = await AclWorld.start({ aclMode });
    at.write("/demo/private/dismissal", "/demo/pay", "/other/mine");
    writeFileSync(at.at("/demo/empty"), "");
    await at.allow("/demo", { anna: ALL, ben: FileRights.read });
    for (const path of ["/demo/private", "/demo/pay", "/demo/empty"]) {
      await at.allow(path, { anna: ALL, ben });
      await at.ask("anna", "PROPPATCH", path, {}, patchOf("confidential"));
    }
    await lock(`${at.node.url}/demo/private/dismissal`, { body: OWNED });
    await lock(`${at.node.url}/demo/private`, { body: OWNED, headers: { depth: "0" } });
    return lock(`${at.node.url}/demo/pay`, { body: OWNED });
  }

  for (const [subject, rights] of [
    ["may only read", FileRights.read],
    ["is kept out", 0],
  ] as const)
    it(`lets a user who ${subject} do and learn no more, by any method`, async () => {
      const token = await start(rights);
      for (const method of Object.keys(WEBDAV_METHODS).filter((each) => each !== "OPTIONS"))
        for (const path of ["/demo/private", "/demo/private/dismissal", "/demo/pay", "/demo/empty"]) {
          const isDirectory = path === "/demo/private";
          if (method === "MKCOL" && !isDirectory) continue;
          const url = isDirectory && /PUT|MKCOL/.test(method) ? `${path}/new` : path;
          const depth = method === "PROPFIND" ? "1" : "infinity";
          const headers = { depth, destination: "/other/mine", "lock-token": token };
          if (rights !== 0 && /GET|HEAD|PROPFIND|COPY/.test(method)) {
            const { status, body } = await at.ask("ben", method, url, headers);
            assert.ok(status < 300 && !body.includes(token), `${method} ${url}: ${status}`);
            continue;
          }
          // A listing of the root has the same of these.
          const isListed = method === "PROPFIND" && /pay|empty/.test(path);
          const hasNoLock =
            method === "UNLOCK" && path !== "/demo/pay" && (rights !== 0 || !path.endsWith("dismissal"));
          const status = isListed ? 207 : hasNoLock ? 409 : 403;
          // A condition that fails tells no more than one that holds.
          for (const condition of status === 403
            ? [{}, { "if-match": '"other"', if: '(["other"])' }]
            : [{}]) {
            const { body } = await at.rejected(
              status,
              "ben",
              method,
              url,
              { ...headers, ...condition },
              BODIES[method],
            );
            assert.doesNotMatch(
              body.replace(url.slice("/demo".length), ""),
              /anna|dismissal|confidential|urn:uuid/,
            );
          }
        }
      for (const method of ["COPY", "MOVE"])
        for (const destination of ["/demo/private", "/demo/private/new", "/demo/pay"])
          await at.rejected(403, "ben", method, "/other/mine", { destination });
      const { body } = await at.ask("ben", "PROPFIND", "/demo", { depth: "1" });
      assert.deepEqual(
        [/laptop-of-anna/.test(body), /confidential/.test(body)],
        [rights !== 0, rights !== 0],
      );
    });

  it("lets no user lock a tree with files that the user may not write, nor tells of the locks in there", async () => {
    await start(0);
    await at.allow("/demo", { anna: ALL, ben: ALL });
    await at.allow("/demo/private/dismissal", { anna: ALL, ben: ALL });
    assert.doesNotMatch((await at.rejected(403, "ben", "LOCK", "/demo", {}, LOCK_BODY)).body, /anna|private/);
    // The root lets him rename it.
    const { body } = await at.rejected(423, "ben", "MOVE", "/demo/private", { destination: "/demo/new" });
    assert.doesNotMatch(body, /anna|dismissal/);
    assert.match(
      (await at.rejected(423, "ben", "DELETE", "/demo/private/dismissal")).body,
      /dismissal.*locked by anna/,
    );
  });

  it("names no open file that the user may not list", async () => {
    at = await AclWorld.start();
    at.write("/demo/private/dismissal");
    await at.allow("/demo/private", { anna: ALL });
    await at.hold("/demo/private/dismissal", {});
    const { body } = await at.rejected(423, "ben", "MOVE", "/demo/private", { destination: "/demo/new" });
    assert.doesNotMatch(body, /anna|dismissal/);
  });

  it("copies and replaces properties only as the ACL allows", async () => {
    await start(FileRights.read & ~access.readEa);
    const copy = (from: string, destination: string) =>
      at.ask("ben", "COPY", from, { destination, depth: "0" });
    for (const name of ["private", "pay"]) {
      assert.equal((await copy(`/demo/${name}`, `/other/${name}`)).status, 201);
      assert.equal(await noteFor("ben", `/other/${name}`), undefined);
    }
    await at.allow("/demo/empty", { anna: ALL, ben: access.writeData });
    assert.equal((await copy("/other/mine", "/demo/empty")).status, 204);
    assert.equal(await noteFor("anna", "/demo/empty"), "confidential");
  });

  it("does not show the properties of a removed file to a user who creates one of its name", async () => {
    await start(0);
    await at.allow("/demo", { anna: ALL, ben: ALL });
    await at.ask("anna", "PUT", "/demo/empty", {}, "replaced");
    assert.equal(await noteFor("anna", "/demo/empty"), "confidential");
    await (await at.session("anna"))({
      rename: { share: "demo", path: "empty", targetPath: "private/empty" },
    });
    assert.equal((await at.ask("ben", "PUT", "/demo/empty", {}, "")).status, 201);
    await at.ask("ben", "PROPPATCH", "/demo/empty", {}, patchOf("his").replaceAll("note", "other"));
    assert.equal(await noteFor("ben", "/demo/empty"), undefined);
  });

  it("with access-based enumeration names no hidden file", async () => {
    await start(0, "access-based");
    at.write("/demo/team/a", "/demo/team/hidden", "/demo/team/z-hidden");
    symlinkSync("../pay", at.at("/demo/team/link"));
    await at.allow("/demo/team", { ben: ALL });
    for (const name of ["hidden", "z-hidden"]) await at.allow(`/demo/team/${name}`, { anna: ALL });
    chmodSync(at.at("/demo/team/hidden"), 0o444);
    assert.deepEqual(hrefsIn(await at.ask("ben", "PROPFIND", "/demo/team", { depth: "1" })), [
      "/demo/team/",
      "/demo/team/a",
    ]);
    await at.rejected(404, "ben", "PROPFIND", "/demo/team/hidden");
    assert.doesNotMatch((await at.rejected(403, "ben", "DELETE", "/demo/team")).body, /hidden/);
    await at.rejected(403, "ben", "MOVE", "/demo/team", { destination: "/other/mine" });
    assert.equal((await at.ask("ben", "COPY", "/demo/team", { destination: "/other/mine" })).status, 204);
    assert.deepEqual(readdirSync(at.at("/other/mine")), ["a"]);
    const ben = await at.session("ben");
    for (const listing of [0, 1])
      for (const after of ["", "a"]) {
        const { list } = await ben({ list: { share: "demo", path: "team", limit: 1, after, listing } });
        assert.deepEqual([list?.after, list?.more], ["a", after === ""]);
      }
  });

  it("has the name beside a SID in the audit log", async () => {
    at = await AclWorld.start();
    for (const principal of ["sid:S-1-5-21-1-2-3-1104", "user:carl"]) {
      const channel = at.node.node.connect(
        { principal, loginName: "AD\\carl", address: "", protocol: "smb" },
        () => {},
      );
      const clientGuid = new Uint8Array(16).fill(principal.length);
      await channel.call({ id: 0, attach: { open: { clientGuid, protocolVersion: 1 } } });
      await channel.call({ id: 1, makeDirectory: { share: "demo", path: `${principal.length}` } });
    }
    assert.deepEqual(
      at.world.audited.map(({ user, userName }) => [user, userName]),
      [
        ["sid:S-1-5-21-1-2-3-1104", "AD\\carl"],
        ["user:carl", undefined],
      ],
    );
  });

  it("tells the audit log the result for each file, by its real path", async () => {
    at = await AclWorld.start();
    at.write("/demo/box/a", "/demo/box/secret", "/demo/old/sub/b", "/other/to/c");
    await at.allow("/demo/box/secret", { anna: ALL });
    symlinkSync("box/a", at.at("/demo/link"));
    symlinkSync("box/secret", at.at("/demo/peek"));
    const linesOf = async (count: number, method: string, path: string, destination?: string) => {
      await at.ask("ben", method, path, destination ? { destination } : {}, BODIES[method]);
      await until("they are noted", 60_000, () => at.world.audited.length >= count);
      const lines = at.world.audited.splice(0);
      return lines
        .map(({ action, path: file, via, to, result }) =>
          [action, file, via, to, result].filter(Boolean).join(" "),
        )
        .sort();
    };
    assert.deepEqual(await linesOf(1, "PUT", "/demo/link"), ["write /box/a /link ok"]);
    assert.deepEqual(await linesOf(1, "GET", "/demo/peek"), ["open-read /box/secret /peek refused"]);
    assert.deepEqual(await linesOf(3, "COPY", "/demo/box", "/demo/copy"), [
      "copy /box demo:/copy ok",
      "copy /box/a demo:/copy/a ok",
      "copy /box/secret demo:/copy/secret refused",
    ]);
    assert.deepEqual(await linesOf(3, "DELETE", "/demo/old"), [
      "delete /old ok",
      "delete /old/sub ok",
      "delete /old/sub/b ok",
    ]);
    assert.deepEqual(await linesOf(5, "MOVE", "/demo/copy", "/other/to"), [
      "copy /copy/a other:/to/a ok",
      "delete /copy/a ok",
      "delete /to ok",
      "delete /to/c ok",
      "rename /copy other:/to ok",
    ]);
  });
});
