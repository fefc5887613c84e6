import assert from "node:assert/strict";
import {
  type Ace,
  type Descriptor,
  decodeDescriptor,
  encodeDescriptor,
} from "../../../src/acl/descriptor.js";
import { FileRights } from "../../../src/acl/rights.js";
import { localIdentity, localSid } from "../../../src/auth/identity.js";
import { STATUS_ACCESS_DENIED, STATUS_PRIVILEGE_NOT_HELD } from "../../../src/protocols/smb/wire/status.js";
import { encodeSid, WellKnownSid } from "../../../src/wire/sid.js";
import { context, type SmbClient } from "./client.js";
import {
  closeRequest,
  must,
  queryInfoRequest,
  send,
  setInfoRequest,
  uint32s,
  writeRequest,
} from "./requests.js";
import { client, SmbWorld } from "./world.js";

const [ALL, SYSTEM_SECURITY, MAXIMUM_ALLOWED, WRITE_DAC, WRITE_OWNER] = [
  0x1f01ff, 0x1000000, 0x2000000, 0x40000, 0x80000,
];
const [DACL, SACL, LABEL, BACKUP] = [0x4, 0x8, 0x10, 0x10000];
const [ANNA, BEN] = [localSid("", "user:anna"), localSid("", "user:ben")];
const allow = (sid: string, mask: number): Ace => ({ allow: true, flags: 0, mask, sid });
const entry = (type: number, sid: string) =>
  Buffer.concat([Buffer.from([type, 0x40, 20, 0]), uint32s(1), encodeSid(sid)]);
const [AUDIT, LOW] = [entry(0x2, WellKnownSid.EVERYONE), entry(0x11, "S-1-16-4096")];
const PRIVATE = { control: 0, owner: ANNA, group: ANNA, dacl: [allow(ANNA, ALL)] };
const WHOLE = { ...PRIVATE, sacl: { control: 0x2000, entries: [AUDIT, LOW] } };

const set = async (smb: SmbClient, file: Buffer, parts: number, descriptor: Descriptor) =>
  (await send(smb, setInfoRequest(file, 0, encodeDescriptor(descriptor), parts))).status;
const get = async (smb: SmbClient, file: Buffer, parts: number) =>
  decodeDescriptor((await must(smb, queryInfoRequest(file, 0, parts))).body.subarray(8));

/** A share with ACLs, of which anna is an administrator. */
async function office() {
  const world = new SmbWorld();
  const server = await world.server();
  Object.assign(world.nodes.get("n1")?.node.core.options ?? {}, {
    aclMode: () => "on",
    identify(principal: string) {
      const user = localIdentity("", principal);
      return principal === "user:anna"
        ? { ...user, sids: [...user.sids, WellKnownSid.BUILTIN_ADMINISTRATORS] }
        : user;
    },
  });
  const [anna, ben] = [await client(server), await client(server, "ben", 2)];
  return { anna, ben, file: (await anna.create("f", { access: ALL | SYSTEM_SECURITY })).file };
}

describe("SMB: audit lists and labels", () => {
  it("a backup restores the whole descriptor, and its DACL holds", async () => {
    const { anna, ben, file } = await office();
    assert.equal(await set(anna, file, BACKUP, WHOLE), 0);
    assert.deepEqual(await get(anna, file, BACKUP), WHOLE);
    assert.equal((await ben.create("f")).status, STATUS_ACCESS_DENIED);
    assert.equal(await set(anna, file, BACKUP, { ...WHOLE, dacl: undefined }), 0);
    assert.deepEqual(await get(anna, file, BACKUP), WHOLE);
  });

  it("each part changes alone", async () => {
    const { anna, file } = await office();
    await set(anna, file, SACL, WHOLE);
    assert.deepEqual((await get(anna, file, BACKUP)).sacl?.entries, [AUDIT]);
    await set(anna, file, LABEL, WHOLE);
    await set(anna, file, DACL, PRIVATE);
    assert.deepEqual((await get(anna, file, SACL)).sacl?.entries, [AUDIT]);
    await set(anna, file, SACL, PRIVATE);
    assert.deepEqual((await get(anna, file, BACKUP)).sacl?.entries, [LOW]);
  });

  it("each part takes its right", async () => {
    const { anna } = await office();
    const rights = [WRITE_DAC, WRITE_OWNER, SYSTEM_SECURITY];
    for (const [parts, needed] of [
      [SACL, [SYSTEM_SECURITY]],
      [LABEL, [WRITE_OWNER]],
      [0x20, [WRITE_DAC]],
      [0x40, [SYSTEM_SECURITY]],
      [BACKUP, rights],
    ] as [number, number[]][])
      for (const lacking of rights) {
        const { file } = await anna.create("f", { access: (ALL | SYSTEM_SECURITY) & ~lacking });
        assert.equal(
          await set(anna, file, parts, WHOLE),
          needed.includes(lacking) ? STATUS_ACCESS_DENIED : 0,
        );
      }
    const { file } = await anna.create("f", { access: SYSTEM_SECURITY });
    assert.equal(await set(anna, file, SACL, WHOLE), 0);
    assert.deepEqual((await get(anna, file, SACL)).sacl?.entries, [AUDIT]);
  });

  it("another user sees the label, and neither sees nor makes an audit list", async () => {
    const { anna, ben, file } = await office();
    await set(anna, file, SACL | LABEL, WHOLE);
    assert.equal((await ben.create("f", { access: SYSTEM_SECURITY })).status, STATUS_PRIVILEGE_NOT_HELD);
    const most = (await ben.create("f", { access: MAXIMUM_ALLOWED })).file;
    assert.deepEqual((await get(ben, most, DACL | LABEL)).sacl?.entries, [LOW]);
    for (const parts of [SACL, SACL | DACL, BACKUP])
      assert.equal((await send(ben, queryInfoRequest(most, 0, parts))).status, STATUS_ACCESS_DENIED);
    const contexts = context.list(["SecD", encodeDescriptor({ ...WHOLE, owner: null })]);
    assert.equal((await ben.create("new", { contexts })).status, STATUS_ACCESS_DENIED);
    const made = await anna.create("new", { access: ALL | SYSTEM_SECURITY, contexts });
    assert.deepEqual(await get(anna, made.file, BACKUP), WHOLE);
  });
});

describe("SMB: granted access", () => {
  it("an ACL that allows only appending protects what is there, and admits a repeated write", async () => {
    for (const [reads, repeated] of [
      [FileRights.read, 0],
      [0, STATUS_ACCESS_DENIED],
    ] as const) {
      const { anna, ben, file } = await office();
      await set(anna, file, DACL, { ...PRIVATE, dacl: [allow(BEN, 0x120114 | reads)] });
      const log = await ben.create("f", { access: 0x120114 });
      const write = async (text: string, at: number) =>
        (await send(ben, writeRequest(log.file, text, at))).status;
      assert.deepEqual(
        [await write("one", 0), await write("two", 3), await write("own", 0), await write("two", 3)],
        [0, 0, STATUS_ACCESS_DENIED, repeated],
      );
    }
  });

  it("MAXIMUM_ALLOWED opens a read-only file for all but writing", async () => {
    const { anna, ben } = await office();
    await must(anna, closeRequest((await anna.create("fixed", { attributes: 1 })).file));
    const { file } = await ben.create("fixed", { access: MAXIMUM_ALLOWED });
    assert.equal((await must(ben, queryInfoRequest(file, 8))).body.readUInt32LE(8), ALL & ~0x6);
    assert.equal((await ben.create("fixed", { access: MAXIMUM_ALLOWED | 0x2 })).status, STATUS_ACCESS_DENIED);
  });
});
