import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  chownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { sambaAclRejection } from "../../src/vfs/shares/samba-acls.js";
import { type ExtendedAttributes, extendedAttributes } from "../../src/vfs/extended-attributes.js";
import { access } from "../../src/wire/access.js";
import { Attribute } from "../../src/wire/attributes.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { isRoot, SERVICE_ID, serviceDirectory, serviceNode, serviceUser } from "../service-user.js";
import type { Response, Question } from "./service-node.js";

const share = "demo";
const COLLEAGUE = 12_345;
const NT_ACL = "security.NTACL";
const program = fileURLToPath(new URL("service-node.js", import.meta.url));

describe("a share whose files belong to other users, served by an unprivileged node in their group", function () {
  this.timeout(120_000);
  let root: string;
  let node: ChildProcess;
  let attributes: ExtendedAttributes;
  let made = 0;

  before(async function () {
    if (!isRoot) this.skip();
    attributes = (await extendedAttributes()) ?? assert.fail("koffi is not installed");
    root = serviceDirectory("holdfast-colleagues-");
    const stdio = ["ignore", "inherit", "inherit", "ipc"] as const;
    node = spawn(...serviceNode([program, root]), {
      ...serviceUser,
      stdio: [...stdio],
      serialization: "advanced",
    });
    await once(node, "message");
  });

  after(() => {
    if (!isRoot) return;
    node.kill();
    rmSync(root, { recursive: true });
  });

  const at = (path: string) => join(root, path);
  const text = (path: string) => readFileSync(at(path), "utf8");

  function give(path: string, mode: number, uid = COLLEAGUE): string {
    chownSync(at(path), uid, SERVICE_ID);
    chmodSync(at(path), mode);
    return path;
  }

  function directory(mode = 0o2775, path = `d${++made}`): string {
    mkdirSync(at(path));
    return give(path, mode);
  }

  function file(parent = directory(), mode = 0o664, uid = COLLEAGUE): string {
    const path = `${parent}/f${++made}`;
    writeFileSync(at(path), "old content");
    return give(path, mode, uid);
  }

  /** Whatever the response is, nothing stays pending. */
  async function ask(question: Question): Promise<v1.FileResponse> {
    node.send(question);
    const [{ response, pending }] = (await once(node, "message")) as [Response];
    const decoded = v1.FileResponse.decode(response);
    assert.equal(pending, 0, decoded.error?.message ?? "");
    return decoded;
  }

  const send = (request: v1.IFileRequest) => ask({ request: v1.FileRequest.encode(request).finish() });

  async function must(request: v1.IFileRequest): Promise<v1.FileResponse> {
    const response = await send(request);
    assert.equal(response.error?.message, undefined);
    return response;
  }

  async function denied(request: v1.IFileRequest): Promise<void> {
    const { error } = await send(request);
    assert.equal(ErrorCode[error?.code ?? 0], "ACCESS_DENIED", error?.message ?? "no error");
  }

  const opening = (path: string, desiredAccess: number, more: v1.IOpenRequest = {}): v1.IFileRequest => ({
    open: {
      share,
      path,
      desiredAccess,
      disposition: v1.Disposition.OPEN,
      shareMode: { read: true, write: true, delete: true },
      kind: v1.HandleKind.PLAIN,
      ...more,
    },
  });
  const EDIT = access.readData | access.writeData | access.writeAttributes | access.delete;
  const open = async (path: string, wanted: number = EDIT, more: v1.IOpenRequest = {}) =>
    (await must(opening(path, wanted, more))).open?.handle ?? assert.fail("no handle");
  const put = (path: string) => ({
    put: { share, path, size: 3, content: Buffer.from("new"), modifiedMs: 1e12 },
  });

  it("a put over a colleague's file ends, keeps the owner, and leaves the present time", async () => {
    const [small, large] = [file(), file()];
    await must(put(small));
    const staged = new Uint8Array(16).fill(1);
    await must({ stage: { share, path: large, staged, data: Buffer.from("new") } });
    await must({ put: { share, path: large, staged, size: 3, modifiedMs: 1e12 } });
    for (const path of [small, large]) {
      const { uid, mtimeMs } = statSync(at(path));
      assert.deepEqual([text(path), uid, mtimeMs > 1e12], ["new", COLLEAGUE, true]);
    }
  });

  it("writing, truncating, overwriting and superseding work, and keep the owner", async () => {
    const path = file();
    const handle = await open(path);
    await must({ write: { handle, offset: 0, data: Buffer.from("new") } });
    await must({ setInfo: { handle, endOfFile: 5 } });
    await must({ close: { handle } });
    assert.equal(text(path), "new c");
    for (const disposition of [v1.Disposition.OVERWRITE, v1.Disposition.SUPERSEDE]) {
      const other = file();
      await open(other, EDIT, { disposition });
      assert.deepEqual([text(other), statSync(at(other)).uid], ["", COLLEAGUE]);
    }
  });

  it("whoever may write a file may send its times and attributes, but not make it read-only", async () => {
    const path = file();
    const handle = await open(path);
    await must({ setInfo: { handle, basic: { modified: { ms: 1e12 }, attributes: Attribute.HIDDEN } } });
    await denied({ setInfo: { handle, attributes: Attribute.READ_ONLY | Attribute.SYSTEM } });
    const { info } = (await must({ stat: { share, path } })).stat ?? {};
    const kept = Attribute.HIDDEN | Attribute.SYSTEM | Attribute.READ_ONLY;
    assert.equal((info?.attributes ?? 0) & kept, Attribute.HIDDEN);
  });

  it("a file that the node may only read takes no put, time or attribute", async () => {
    const path = file(directory(), 0o644);
    await denied(put(path));
    const handle = await open(path, access.writeAttributes);
    await denied({ setInfo: { handle, modifiedMs: 1e12 } });
    await denied({ setInfo: { handle, attributes: Attribute.HIDDEN } });
    assert.equal(text(path), "old content");
  });

  it("files and directories are made, renamed, linked and removed", async () => {
    const [one, other] = [directory(), directory()];
    await must(put(`${one}/new`));
    await must({ makeDirectory: { share, path: `${one}/sub` } });
    await must({ rename: { share, path: file(one), targetPath: `${other}/a` } });
    await must({ rename: { share, path: file(one, 0o644), targetPath: `${other}/a`, replace: true } });
    const handle = await open(file(one));
    await must({ link: { handle, targetPath: `${other}/b` } });
    await must({ close: { handle } });
    await must({ remove: { share, path: `${other}/b` } });
    await must({ remove: { share, path: directory(0o755, `${one}/theirs`), directory: true } });
    await must({ remove: { share, path: one, directory: true, tree: true } });
    assert.deepEqual(readdirSync(at(other)), ["a"]);
  });

  for (const [what, mode] of [
    ["sticky", 0o3775],
    ["read-only for the node", 0o2755],
    ["not readable for the node", 0o2733],
  ] as const)
    it(`in a directory that is ${what} a colleague's file is neither renamed nor removed`, async () => {
      const parent = directory(mode, `${directory()}/inner`);
      const path = file(parent);
      await denied({ rename: { share, path, targetPath: `${parent}/other` } });
      await denied({ rename: { share, path, targetPath: `${directory()}/other` } });
      await denied({ remove: { share, path } });
      const handle = await open(path);
      await denied({ setInfo: { handle, deleteOnClose: true } });
      await must({ close: { handle } });
      await denied({ remove: { share, path: parent.split("/")[0] ?? "", directory: true, tree: true } });
      assert.deepEqual(readdirSync(at(parent)), [path.slice(parent.length + 1)]);
    });

  it("nothing is made in a directory that the node cannot fsync", async () => {
    const parent = directory(0o2733);
    await denied(put(`${parent}/f`));
    await denied({ makeDirectory: { share, path: `${parent}/d` } });
    await denied(opening(`${parent}/f`, EDIT, { disposition: v1.Disposition.CREATE }));
    assert.deepEqual(readdirSync(at(parent)), []);
  });

  it("a listing that cannot be read fails at its first page", async () => {
    for (const mode of [0o700, 0o744]) {
      const path = directory(mode);
      file(path);
      await denied({ list: { share, path } });
    }
  });

  it("a listing shows what the node may not read", async () => {
    const path = directory();
    file(path, 0o600);
    directory(0o700, `${path}/closed`);
    assert.equal((await must({ list: { share, path } })).list?.entries?.length, 2);
  });

  it("what the node may not read, write or delete is refused at the open", async () => {
    const [secret, readable] = [file(directory(), 0o600), file(directory(), 0o644)];
    await denied(opening(secret, access.readData));
    await denied(opening(directory(0o700), access.readData));
    await denied(opening(readable, access.genericWrite));
    await denied(opening(file(directory(0o755)), access.delete, { deleteOnClose: true }));
    await open(secret, access.readAttributes);
    const handle = await open(readable, access.maximumAllowed);
    await must({ read: { handle, length: 3 } });
    const { error } = await send({ write: { handle, data: Buffer.from("x") } });
    assert.doesNotMatch(error?.message ?? "EACCES", /EACCES/);
  });

  it("a file with an attribute that the node cannot copy is written in place, and not fenced", async () => {
    const path = file(directory(), 0o664, SERVICE_ID);
    await attributes.set(at(path), NT_ACL, Buffer.from("acl"));
    const { ino } = statSync(at(path));
    await must(put(path));
    assert.equal(text(path), "new");
    assert.match((await ask({ fence: path })).error?.message ?? "", /cannot copy security\.NTACL: EPERM/);
    await open(path, EDIT, { disposition: v1.Disposition.SUPERSEDE });
    assert.deepEqual([text(path), statSync(at(path)).ino], ["", ino]);
    assert.equal(String(await attributes.get(at(path), NT_ACL)), "acl");
  });

  it("the copy that fences a colleague's file has its group, mode and attributes, but no set-user-ID", async () => {
    const path = file(directory(), 0o4664);
    await attributes.set(at(path), "user.DOSATTRIB", Buffer.from("dos"));
    const before = statSync(at(path));
    assert.equal((await ask({ fence: path })).error?.message, undefined);
    const { ino, gid, mode } = statSync(at(path));
    assert.deepEqual([ino === before.ino, gid, mode & 0o7777], [false, before.gid, 0o664]);
    assert.equal(String(await attributes.get(at(path), "user.DOSATTRIB")), "dos");
  });

  it("Samba's ACLs are found at a share's root and first level", async () => {
    const top = directory();
    const inner = directory(0o755, `${top}/anna`);
    await attributes.set(at(file(inner)), NT_ACL, Buffer.from("acl"));
    assert.equal(await sambaAclRejection(at(top)), "");
    await attributes.set(at(inner), NT_ACL, Buffer.from("acl"));
    assert.match(await sambaAclRejection(at(top)), /^"anna" has a Windows ACL.*acceptSambaAcls: true/);
    assert.match(await sambaAclRejection(at(inner)), /^its root has/);
  });
});
