import assert from "node:assert/strict";
import { existsSync, readFileSync, truncateSync } from "node:fs";
import { Control, encodeDescriptor, Part } from "../../../src/acl/descriptor.js";
import { INHERITABLE } from "../../../src/acl/inheritance.js";
import { STATUS_ACCESS_DENIED, STATUS_CANNOT_DELETE } from "../../../src/protocols/smb/wire/status.js";
import { access } from "../../../src/wire/access.js";
import { Attribute } from "../../../src/wire/attributes.js";
import { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";
import { WellKnownSid } from "../../../src/wire/sid.js";
import { context } from "../smb/client.js";
import {
  closeRequest,
  ioctlRequest,
  must,
  queryInfoRequest,
  renameRequest,
  send,
  setInfoRequest,
  uint32s,
  uint64s,
} from "../smb/requests.js";
import { patchOf } from "../webdav/acl-world.js";
import { accounts, ANNA, BEN, Office, openOverSmb, placeOf, SALES, STAFF } from "./office.js";

const [BASIC, DISPOSITION, ALL_INFORMATION, DELETE_ON_CLOSE] = [4, 13, 18, 0x1000];
const [REQUEST_RESUME_KEY, COPYCHUNK, SET_SPARSE] = [0x140078, 0x1440f2, 0x900c4];
const [ANNAS_SID = ""] = accounts.identityOf("user:anna").sids;
const allowing = (...sids: string[]) => ({
  control: Control.AUTO_INHERITED | Control.AUTO_INHERIT_REQ,
  owner: null,
  group: null,
  dacl: sids.map((sid) => ({ allow: true, flags: INHERITABLE, mask: access.all, sid })),
});
const deleting = (file: Buffer) => setInfoRequest(file, DISPOSITION, Buffer.of(1));

describe("private files on a share with modes", () => {
  let office: Office;
  beforeEach(async () => {
    office = await Office.start();
    await office.make("/demo/home/", 0o700);
  });
  afterEach(() => office.dav.world.destroy());
  const expectLabels = async (expected: Record<string, string>) => {
    for (const [url, labels] of Object.entries(expected)) assert.equal(await office.labels(url), labels, url);
  };

  it("a create's descriptor may name the user's account, the owner, or a mode", async () => {
    const smb = await office.smb("anna");
    const cases = {
      a: [ANNAS_SID],
      b: [WellKnownSid.OWNER_RIGHTS],
      c: ["S-1-5-88-3-448", WellKnownSid.AUTHENTICATED_USERS],
    };
    for (const [name, sids] of Object.entries(cases)) {
      await smb.create(name, {
        options: 1,
        contexts: context.list(["SecD", encodeDescriptor(allowing(...sids))]),
      });
      assert.equal(await office.labels(`/demo/${name}`), "700 2001:100");
    }
  });

  it("a descriptor gives no file away, and a former owner's handle sets none", async () => {
    const smb = await office.smb("anna");
    const { file } = await smb.create("f", { access: access.all });
    const given = encodeDescriptor({
      ...allowing(WellKnownSid.EVERYONE),
      owner: "S-1-22-1-0",
      group: "S-1-22-2-0",
    });
    const setting = async (parts: number) => (await send(smb, setInfoRequest(file, 0, given, parts))).status;
    for (const parts of [Part.OWNER, Part.GROUP]) assert.equal(await setting(parts), STATUS_ACCESS_DENIED);
    await office.chmod("/demo/f", { uid: BEN });
    assert.equal(await setting(Part.DACL), STATUS_ACCESS_DENIED);
    await expectLabels({ "/demo/f": "644 2002:100" });
  });

  it("a server-side copy is closed to those who may not read the original, by each protocol", async () => {
    const smb = await office.smb("anna");
    for (const [mode, expected] of [
      [0o600, "600"],
      [0o640, "600"],
      [0o604, "600"],
      [0o644, "644"],
    ] as const) {
      const url = `/demo/${mode}`;
      await office.make(url, mode, ANNA, SALES);
      const source = await openOverSmb(smb, `${mode}`, access.readData);
      const key = (await must(smb, ioctlRequest(REQUEST_RESUME_KEY, source))).body.subarray(48, 72);
      const { file } = await smb.create(`${mode}-smb`);
      await must(
        smb,
        ioctlRequest(COPYCHUNK, file, Buffer.concat([key, uint32s(1, 0), uint64s(0, 0), uint32s(4, 0)])),
      );
      await office.status("anna", "COPY", url, `${url}-dav`);
      const open = {
        ...placeOf(url),
        desiredAccess: access.readData,
        shareMode: { read: true },
        disposition: v1.Disposition.OPEN,
      };
      const copy = (await office.must("anna", { open })).open?.handle ?? null;
      const to = { ...placeOf(`${url}-staged`), staged: new Uint8Array(16) };
      await office.must("anna", { stage: { ...to, copy } });
      await office.must("anna", { put: { ...to, size: 4 } });
      for (const way of ["smb", "dav", "staged"])
        await expectLabels({ [`${url}-${way}`]: `${expected} 2001:100` });
    }
  });

  it("root's move of a tree keeps owners, groups and modes, also those of a large file", async () => {
    office.annaIs = "root";
    await office.make("/demo/quota/", 0o755);
    await office.make("/demo/d/", 0o3770, BEN, STAFF);
    await office.make("/demo/d/f", 0o762, ANNA, SALES);
    truncateSync(office.dav.at("/demo/d/f"), limits.pieceBytesMax + 1);
    assert.equal(await office.status("anna", "MOVE", "/demo/d", "/demo/quota/d"), 201);
    assert.equal(await office.status("anna", "MOVE", "/demo/quota/d", "/other/d"), 201);
    await expectLabels({ "/other/d": "3770 2002:4000", "/other/d/f": "762 2001:3000" });
  });

  it("a moved file keeps its properties, although its mover may not write it", async () => {
    await office.make("/demo/f", 0o644, BEN);
    await office.dav.ask("ben", "PROPPATCH", "/demo/f", {}, patchOf("kept"));
    await office.chmod("/demo/f", { mode: 0o444 });
    assert.equal(await office.status("anna", "MOVE", "/demo/f", "/other/f"), 201);
    assert.match(String((await office.dav.ask("ben", "PROPFIND", "/other/f", { depth: "0" })).body), /kept/);
  });

  it("the share's setting gives new files and directories their mode", async () => {
    office.newFileMode = 0o660;
    await (await office.smb("anna")).create("a");
    await office.status("anna", "PUT", "/demo/b");
    await office.status("anna", "MKCOL", "/demo/c");
    await expectLabels({ "/demo/a": "660 2001:100", "/demo/b": "660 2001:100", "/demo/c": "770 2001:100" });
  });

  it("a handle neither deletes, renames nor shows a file that has moved into a closed directory", async () => {
    await office.make("/demo/f", 0o600);
    await office.make("/demo/home/open/", 0o777);
    const ben = await office.smb("ben");
    const file = await openOverSmb(ben, "f", access.delete | access.readAttributes);
    await office.must("anna", { rename: { ...placeOf("/demo/f"), targetPath: "home/open/f" } });
    assert.match(
      (await must(ben, queryInfoRequest(file, ALL_INFORMATION))).body.toString("utf16le", 108),
      /^\\f\0*$/,
    );
    for (const request of [deleting(file), renameRequest(file, "back")])
      assert.equal((await send(ben, request)).status, STATUS_ACCESS_DENIED);
  });

  it("the read-only attribute keeps only the owner from deleting a file", async () => {
    const [anna, ben] = [await office.smb("anna"), await office.smb("ben")];
    await office.make("/demo/d/", 0o770);
    for (const name of ["a", "b", "c", "d/f"]) await office.make(`/demo/${name}`, 0o444);
    const onClose = { access: access.delete, disposition: 1, options: DELETE_ON_CLOSE };
    assert.equal((await anna.create("a", onClose)).status, STATUS_CANNOT_DELETE);
    await must(ben, closeRequest((await ben.create("a", onClose)).file));
    const file = await openOverSmb(ben, "b", access.delete);
    await must(ben, deleting(file));
    await must(ben, closeRequest(file));
    for (const name of ["c", "d"]) assert.equal(await office.status("ben", "DELETE", `/demo/${name}`), 204);
    for (const name of "abcd") assert.equal(await office.status("ben", "GET", `/demo/${name}`), 404);
  });

  it("clearing the read-only attribute brings the mode back", async () => {
    await office.make("/demo/f", 0o664);
    const smb = await office.smb("anna");
    const file = await openOverSmb(smb, "f", access.writeAttributes);
    for (const [attributes, mode] of [
      [Attribute.READ_ONLY, 444],
      [Attribute.READ_ONLY | Attribute.HIDDEN, 444],
      [Attribute.HIDDEN, 664],
    ] as const) {
      await must(smb, setInfoRequest(file, BASIC, Buffer.concat([Buffer.alloc(32), uint32s(attributes, 0)])));
      await must(smb, ioctlRequest(SET_SPARSE, file));
      await expectLabels({ "/demo/f": `${mode} 2001:100` });
      assert.equal(await office.status("ben", "PUT", "/demo/f"), mode === 444 ? 403 : 204);
    }
  });

  it("another user's link leads nowhere that its owner may not go, also behind a link of root", async () => {
    await office.make("/demo/home/diary", 0o666);
    await office.make("/demo/key", 0o600);
    await office.make("/demo/a/", 0o777, BEN);
    await office.link("/demo/a/diary", "../home/diary", BEN);
    await office.link("/demo/a/key", "../key", BEN);
    await office.link("/demo/chain", "a/diary", 0);
    await office.link("/demo/way", "home", BEN);
    const smb = await office.smb("anna");
    for (const path of ["a/diary", "a/key", "chain", "way/diary", "way/new"]) {
      for (const method of ["GET", "PUT"])
        assert.equal(await office.status("anna", method, `/demo/${path}`), 403, path);
      assert.equal((await smb.create(path.replace("/", "\\"))).status, STATUS_ACCESS_DENIED);
    }
    await office.status("anna", "COPY", "/demo/a", "/demo/b");
    assert.deepEqual(
      ["b", "b/diary", "b/key"].map((path) => existsSync(office.dav.at(`/demo/${path}`))),
      [true, false, false],
    );
  });

  it("a link whose owner may only read changes nothing", async () => {
    await office.make("/demo/pub/", 0o750, ANNA, STAFF);
    await office.make("/demo/pub/f", 0o644);
    await office.make("/demo/source", 0o644);
    await office.link("/demo/f", "pub/f", BEN);
    await office.link("/demo/d", "pub", BEN);
    assert.equal(await office.status("anna", "GET", "/demo/f"), 200);
    const lock =
      '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>';
    for (const url of ["/demo/f", "/demo/d/f", "/demo/d/new"]) {
      assert.equal(await office.status("anna", "PUT", url), 403);
      assert.equal(await office.status("anna", "COPY", "/demo/source", url), 403);
      assert.equal((await office.dav.ask("anna", "LOCK", url, {}, lock)).status, 403);
    }
    assert.equal(await office.status("anna", "DELETE", "/demo/d/f"), 403);
    const smb = await office.smb("anna");
    assert.equal((await smb.create("f:s", { access: access.readData })).status, STATUS_ACCESS_DENIED);
    assert.equal(readFileSync(office.dav.at("/demo/pub/f"), "utf8"), "/demo/pub/f");
    await office.chmod("/demo/pub/f", { mode: 0o664 });
    assert.equal(await office.status("anna", "PUT", "/demo/f"), 204);
    await office.chmod("/demo/f", { uid: 2999, gid: STAFF });
    assert.equal(await office.status("anna", "GET", "/demo/f"), 403);
  });

  it("a link does not tell whether a closed directory has a name", async () => {
    await office.link("/demo/l", "home/name", BEN);
    const responses = async () =>
      [
        await office.call("ben", { stat: placeOf("/demo/l") }),
        await office.call("ben", { stat: placeOf("/demo/l/below") }),
        await office.call("ben", { remove: placeOf("/demo/l") }),
      ].map(({ error }) => error?.message);
    const without = await responses();
    await office.make("/demo/home/name/", 0o755);
    assert.deepEqual(await responses(), without);
  });
});

describe("a move to a share with other permissions", () => {
  let office: Office;
  afterEach(() => office.dav.world.destroy());
  const readersAfter = async (from: string, to: string) => {
    assert.equal(await office.status("anna", "MOVE", from, to), 201);
    return (await office.allowed(to)).filter((right) => right.endsWith("read")).length;
  };

  it("keeps a private file private between modes and ACLs, and a public one public", async () => {
    office = await Office.start("modes", "on");
    for (const [mode, readers] of [
      [0o640, 1],
      [0o644, 4],
    ] as const) {
      await office.make(`/demo/${mode}`, mode);
      assert.equal(await readersAfter(`/demo/${mode}`, "/other/f"), readers);
      assert.equal(await readersAfter("/other/f", `/demo/${mode}`), readers);
    }
  });

  it("keeps inherited entries, but brings none for Everyone into a private directory", async () => {
    office = await Office.start("on");
    await office.make("/other/home/", 0o755);
    await office.setAcl("/other/home", allowing(ANNAS_SID));
    await office.status("anna", "PUT", "/demo/f");
    assert.equal(await readersAfter("/demo/f", "/other/home/f"), 1);
    assert.equal(await readersAfter("/other/home", "/demo/home"), 1);
    assert.equal(await readersAfter("/demo/home/f", "/other/f"), 1);
  });
});
