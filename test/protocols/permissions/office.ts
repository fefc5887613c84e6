import assert from "node:assert/strict";
import { Exposure } from "../../../src/access/exposure.js";
import { ACCESS_PARTS, type Descriptor, encodeDescriptor } from "../../../src/acl/descriptor.js";
import { ClusterAccounts } from "../../../src/auth/accounts.js";
import type { AclMode, FileNode } from "../../../src/filenode/api.js";
import type { Labels } from "../../../src/modes/rules.js";
import { ServerConnection } from "../../../src/protocols/nfs/connection.js";
import { nfsServer } from "../../../src/protocols/nfs/server.js";
import { access } from "../../../src/wire/access.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { limits } from "../../../src/wire/limits.js";
import { withRealms } from "../../filenode/realms.js";
import { Calls, NfsTalker } from "../nfs/client.js";
import { context, type SmbClient } from "../smb/client.js";
import {
  closeRequest,
  must,
  queryInfoRequest,
  renameRequest,
  setInfoRequest,
  writeRequest,
} from "../smb/requests.js";
import { client, smbServer } from "../smb/world.js";
import { AclWorld } from "../webdav/acl-world.js";

export const [ANNA, BEN, USERS, SALES, STAFF] = [2001, 2002, 100, 3000, 4000];
const [sales, staff] = [
  { name: "sales", gid: SALES },
  { name: "staff", gid: STAFF },
];
const MEMBERS = [
  { name: "root", ids: { uid: 0, gid: 0 }, groups: [{ name: "administrators" }] },
  { name: "anna", ids: { uid: ANNA, gid: USERS }, groups: [sales] },
  { name: "ben", ids: { uid: BEN, gid: USERS }, groups: [staff] },
  { name: "cleo", ids: { uid: 2003, gid: 2003 }, groups: [sales, staff] },
  { name: "dan", ids: { uid: 2004, gid: 2004 }, groups: [] },
].map((member) => ({ ...member, principal: `user:${member.name}` }));
export const PEOPLE = ["anna", "ben", "cleo", "dan"];
export const accounts = new ClusterAccounts({ clusterId: "", members: () => MEMBERS });

const [FILE_OPEN, FILE_CREATE] = [1, 2];
/** Where a rename request has ReplaceIfExists. */
const REPLACES_AT = 32;

export function placeOf(url: string): { share: string; path: string } {
  const [, share = "", ...names] = url.split("/");
  return { share, path: names.join("/") };
}

type Send = (request: v1.IFileRequest) => Promise<v1.IFileResponse>;

/**
 * One node with WebDAV, SMB and NFS over real directories. Paths begin with the share, demo or other; SMB and NFS serve demo.
 * Directories whose names begin with `quota` are realms of their own.
 */
export class Office {
  newFileMode: number | undefined;
  /** The account that anna's logins stand for. */
  annaIs = "anna";
  private readonly sessions = new Map<string, Send>();
  private clients = 0;

  private constructor(readonly dav: AclWorld) {}

  static async start(demo: AclMode = "modes", other = demo): Promise<Office> {
    const features = { followSymlinks: true, streams: true };
    const office = new Office(
      await AclWorld.start({ storage: withRealms, features, otherShares: ["other"] }),
    );
    const { core } = office.dav.node.node;
    Object.assign(core, { accounts });
    Object.assign(core.options, {
      aclMode: (share: string) => (share === "demo" ? demo : other),
      newFileMode: () => office.newFileMode,
      identify: (principal: string) => accounts.identityOf(principal.replace("anna", office.annaIs)),
    });
    for (const share of ["/demo", "/other"]) await office.chmod(share, { mode: 0o777, uid: 0, gid: 0 });
    return office;
  }

  /** A call of the file service. Root has a POSIX session. */
  async call(user: string, request: v1.IFileRequest): Promise<v1.IFileResponse> {
    let send = this.sessions.get(user);
    if (send === undefined) {
      const channel = this.dav.node.node.connect({ principal: `user:${user}`, address: "" }, () => {});
      let id = 0;
      send = (body) => channel.call({ ...body, id: id++ });
      this.sessions.set(user, send);
      const clientGuid = new Uint8Array(16).fill(++this.clients);
      await send({ attach: { open: { clientGuid, protocolVersion: 1, posix: user === "root" } } });
    }
    return send(request);
  }

  async must(user: string, request: v1.IFileRequest): Promise<v1.IFileResponse> {
    const response = await this.call(user, request);
    assert.equal(response.error?.message, undefined);
    return response;
  }

  /** A directory if the path ends with a slash. */
  async make(url: string, mode: number, uid = ANNA, gid = USERS): Promise<void> {
    const bare = url.replace(/\/$/, "");
    if (bare === url) this.dav.write(url);
    else await this.must("root", { makeDirectory: placeOf(bare) });
    await this.chmod(bare, { mode, uid, gid });
  }

  async chmod(url: string, posix: Partial<Labels>): Promise<void> {
    await this.must("root", { setAttributes: { ...placeOf(url), posix } });
  }

  async link(url: string, target: string, uid: number): Promise<void> {
    await this.must("root", { symlink: { ...placeOf(url), target } });
    await this.chmod(url, { uid });
  }

  async setAcl(url: string, given: Descriptor): Promise<void> {
    const open = {
      ...placeOf(url),
      desiredAccess: access.writeDac | access.writeOwner,
      disposition: v1.Disposition.OPEN,
    };
    const handle = (await this.must("root", { open })).open?.handle ?? null;
    await this.must("root", {
      setInfo: { handle, security: { descriptor: encodeDescriptor(given), parts: ACCESS_PARTS } },
    });
    await this.must("root", { close: { handle } });
  }

  async labels(url: string): Promise<string> {
    const posix = (await this.must("root", { stat: placeOf(url) })).stat?.info?.posix;
    return `${posix?.mode?.toString(8)} ${posix?.uid}:${posix?.gid}`;
  }

  /** What each of `PEOPLE` is allowed, as `anna:read`. */
  async allowed(url: string): Promise<string[]> {
    const found: string[] = [];
    const rights = {
      read: access.readData,
      write: access.writeData,
      run: access.execute,
      chmod: access.writeDac,
    };
    for (const user of PEOPLE)
      for (const [name, needsAccess] of Object.entries(rights)) {
        const { error } = await this.call(user, { stat: { ...placeOf(url), needsAccess } });
        if (error) assert.equal(error.code, ErrorCode.ACCESS_DENIED, error.message ?? "");
        else found.push(`${user}:${name}`);
      }
    return found;
  }

  async status(user: string, method: string, url: string, destination?: string): Promise<number> {
    return (
      await this.dav.ask(
        user,
        method,
        url,
        destination ? { destination } : {},
        method === "PUT" ? "new" : undefined,
      )
    ).status;
  }

  smb(user: string): Promise<SmbClient> {
    const server = smbServer({ name: "n1", runtime: this.dav.world.runtime, node: this.dav.node.node }, 1);
    return client(server, user, ++this.clients);
  }

  /** A mount of anna's. */
  nfs(): Promise<NfsTalker> {
    const { runtime, coordinator } = this.dav.world;
    const { node } = this.dav.node;
    const modes = node.aclMode("demo") === "modes";
    const exposure = new Exposure({
      name: "demo",
      modes,
      nfs: [{ from: "192.0.2.0/24", ...(!modes && { as: "user:anna" }) }],
    });
    const server = nfsServer({
      runtime,
      node: Object.create(node, { exposureOf: { value: () => exposure } }) as FileNode,
      shares: () => ["demo"],
      clusterUid: () => "0".repeat(32),
      revision: () => coordinator.revision,
      catchesUp: async () => true,
      isSoleWriter: (use, revision) => coordinator.state.isSoleWriter(use, revision),
      state: () => coordinator.state,
      delegates: true,
      stateMs: limits.nfsStateMs,
    });
    const calls = new Calls();
    const transport = {
      send(pieces: readonly Uint8Array[], onSent: () => void) {
        calls.framer.take(Buffer.concat(pieces));
        queueMicrotask(onSent);
      },
      setReading() {},
      reset: () => calls.end(),
    };
    const connection = new ServerConnection(server, transport, "192.0.2.1", coordinator.revision, true);
    const call = (record: Buffer) => {
      const reply = calls.expect(record);
      connection.receive(record.subarray(4));
      return reply;
    };
    return new NfsTalker(async () => ({ call, close: () => connection.reset() }))
      .as(ANNA, USERS, SALES)
      .mount();
  }
}

export async function openOverSmb(smb: SmbClient, name: string, mask: number): Promise<Buffer> {
  const { status, file } = await smb.create(name, { access: mask, disposition: FILE_OPEN });
  assert.equal(status, 0);
  return file;
}

/** Saves by way of a temporary file. That gets these `parts` of the old file's descriptor, or without them all of it at its create. */
export async function saveOverSmb(smb: SmbClient, name: string, parts?: number): Promise<void> {
  const old = await openOverSmb(smb, name, access.readControl);
  const descriptor = (await must(smb, queryInfoRequest(old, 0, parts ?? ACCESS_PARTS))).body.subarray(8);
  await must(smb, closeRequest(old));
  const contexts = parts === undefined ? { contexts: context.list(["SecD", descriptor]) } : {};
  const { file } = await smb.create(`${name}.tmp`, {
    access: access.all,
    disposition: FILE_CREATE,
    ...contexts,
  });
  if (parts !== undefined) await must(smb, setInfoRequest(file, 0, descriptor, parts));
  await must(smb, writeRequest(file, "new"));
  const rename = renameRequest(file, name);
  rename.body[REPLACES_AT] = 1;
  await must(smb, rename);
  await must(smb, closeRequest(file));
}
