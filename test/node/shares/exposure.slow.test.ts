import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Metadata } from "@grpc/grpc-js";
import { FORWARDED, FORWARDED_FOR } from "../../../src/protocols/grpc/forward.js";
import { AES_128_CCM } from "../../../src/protocols/smb/crypto/encryption.js";
import {
  SMB2_SHAREFLAG_ENCRYPT_DATA,
  TreeConnectResponse,
} from "../../../src/protocols/smb/wire/messages.js";
import { STATUS_ACCESS_DENIED, STATUS_REQUEST_NOT_ACCEPTED } from "../../../src/protocols/smb/wire/status.js";
import {
  FSCTL_SRV_COPYCHUNK,
  SRV_COPYCHUNK,
  SRV_COPYCHUNK_COPY,
} from "../../../src/protocols/smb/wire/fsctl.js";
import { PASSED_ON } from "../../../src/protocols/webdav/forward.js";
import { PASSWORD } from "../../../src/testing/smb/talker.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { type FileSession, READING, WITHIN_MS } from "../../access/guarded-node.js";
import { closeRequest, ioctlRequest, send, writeRequest } from "../../protocols/smb/requests.js";
import { sambaConfig } from "../../protocols/smb/samba.js";
import { until } from "../../until.js";
import { OneNode } from "./one-node.js";

const NEAR = ["127.0.0.1", "::1"];
const OUTSIDE = "127.0.0.2";
const PROXY = "127.0.0.3";
const SETTINGS = {
  open: {},
  near: { networks: NEAR },
  far: { networks: ["192.0.2.0/24"] },
  sealed: { encrypt: true },
  quiet: { hidden: true },
};

function useNode(hasTls: boolean) {
  const node = new OneNode(hasTls);
  const shares = (changed: Record<string, object> = {}) =>
    Object.entries({ ...SETTINGS, ...changed }).map(([name, more]) => ({
      name,
      path: node.mkdir(name),
      ...more,
    }));
  before(async () => {
    for (const { path } of shares()) writeFileSync(join(path, "f"), "content");
    await node.start(shares());
  });
  after(() => node.stop());
  return { node, shares };
}

const statError = async (session: FileSession, share: string) =>
  (await session.call({ stat: { share, path: "f" } })).error?.message ?? "";
const contextOf = ({ info, guid }: FileSession) => ({
  sessionId: info.sessionId ?? 0,
  resumeToken: info.resumeToken ?? null,
  clientGuid: guid,
  protocolVersion: 1,
});
const forwardedFor = (peer?: string) => {
  const metadata = new Metadata();
  metadata.set(FORWARDED, "n2");
  if (peer !== undefined) metadata.set(FORWARDED_FOR, peer);
  return metadata;
};

describe("networks, encrypt and hidden, without TLS", () => {
  const { node, shares } = useNode(false);
  const logon = async (options?: Parameters<OneNode["smb"]>[0]) => {
    const client = await node.smb(options);
    assert.equal(await client.logon(), 0);
    return client;
  };

  it("decide a tree connect", async () => {
    const [inside, outside] = [await logon(), await logon({ from: OUTSIDE })];
    for (const share of ["open", "near", "quiet"])
      assert.equal((await inside.connectTree(share)).status, 0, share);
    for (const share of ["far", "sealed"])
      assert.equal((await inside.connectTree(share)).status, STATUS_ACCESS_DENIED, share);
    assert.equal((await outside.connectTree("NEAR")).status, STATUS_ACCESS_DENIED);
  });

  it("tell a client that can encrypt to do so, and deny what it sends unencrypted", async () => {
    const client = await logon({ cipher: AES_128_CCM });
    const flagOf = async (share: string) =>
      TreeConnectResponse.read((await client.connectTree(share)).body).ShareFlags &
      SMB2_SHAREFLAG_ENCRYPT_DATA;
    assert.equal(await flagOf("sealed"), SMB2_SHAREFLAG_ENCRYPT_DATA);
    assert.equal((await client.create("f")).status, STATUS_ACCESS_DENIED);
    assert.equal(await flagOf("open"), 0);
    assert.equal((await client.create("f")).status, 0);
  });

  it("work with smbclient", async () => {
    const common = [
      "-s",
      sambaConfig(node.directory),
      "-p",
      String(node.ports.smb),
      "-U",
      `anna%${PASSWORD}`,
      "-t",
      "60",
    ];
    const smbclient = (...args: string[]) =>
      new Promise<string>((resolve) =>
        execFile("smbclient", [...common, ...args], (_, out, errors) => resolve(out + errors)),
      );
    assert.match(await smbclient("//127.0.0.1/sealed", "-c", "get f -"), /^content/);
    assert.match(
      await smbclient(
        "//127.0.0.1/sealed",
        "--option=client min protocol=SMB2_10",
        "-m",
        "SMB2_10",
        "-c",
        "ls",
      ),
      /tree connect failed: NT_STATUS_ACCESS_DENIED/,
    );
    const listed = (await smbclient("-g", "-L", "127.0.0.1")).match(/(?<=^Disk\|)\w+/gm);
    assert.deepEqual(listed?.sort(), ["near", "open", "sealed"]);
  });

  it("hold on further channels of an SMB session", async () => {
    const first = await logon();
    const early = await node.smb({ from: OUTSIDE, guid: first.guid });
    assert.equal(await early.logon("anna", PASSWORD, 0n, first), 0);
    await first.connectTree("near");
    early.treeId = first.treeId;
    assert.equal((await first.create("f")).status, 0);
    assert.equal((await early.create("f")).status, STATUS_ACCESS_DENIED);
    const late = await node.smb({ from: OUTSIDE, guid: first.guid });
    assert.equal(await late.logon("anna", PASSWORD, 0n, first), STATUS_REQUEST_NOT_ACCEPTED);
  });

  it("hold for the source of a server-side copy to another share", async () => {
    const inside = await logon();
    const outside = await node.smb({ from: OUTSIDE, guid: inside.guid });
    assert.equal(await outside.logon("anna", PASSWORD, 0n, inside), 0);
    await inside.connectTree("near");
    const source = await inside.create("f");
    await inside.connectTree("open");
    outside.treeId = inside.treeId;
    const chunks = [
      SRV_COPYCHUNK_COPY.write({ SourceKey: source.file, ChunkCount: 1 }),
      SRV_COPYCHUNK.write({ Length: 7 }),
    ];
    const copy = ioctlRequest(FSCTL_SRV_COPYCHUNK, (await inside.create("copy")).file, Buffer.concat(chunks));
    assert.equal((await send(outside, copy)).status, STATUS_ACCESS_DENIED);
    assert.equal((await send(inside, copy)).status, 0);
  });

  it("decide WebDAV requests, for every share that one names", async () => {
    const status = async (...args: Parameters<OneNode["dav"]>) => (await node.dav(...args)).status;
    const seen = await Promise.all(Object.keys(SETTINGS).map((share) => status("GET", `/${share}/f`)));
    assert.deepEqual(seen, [200, 200, 403, 403, 200]);
    assert.equal(await status("GET", "/Near/f", { from: OUTSIDE }), 403);
    assert.equal(await status("COPY", "/open/f", { headers: { destination: "/far/copy" } }), 403);
    assert.equal(await status("GET", "/open/f", { headers: { if: '</sealed/f> (Not ["x"])' } }), 403);
    for (const method of ["PROPFIND", "GET"]) {
      const { body } = await node.dav(method, "/");
      assert.deepEqual(
        Object.keys(SETTINGS).filter((share) => body.includes(`/${share}/`)),
        ["open", "near"],
      );
    }
  });

  it("take the word of a trusted proxy alone", async () => {
    const status = async (share: string, from: string, headers: Record<string, string>) =>
      (await node.dav("GET", `/${share}/f`, { from, headers })).status;
    for (const [from, expected] of [
      [PROXY, 200],
      [OUTSIDE, 403],
    ] as const) {
      assert.equal(await status("far", from, { "x-forwarded-for": "192.0.2.9" }), expected);
      assert.equal(await status("sealed", from, { "x-forwarded-proto": "https" }), expected);
    }
    assert.equal(await status("sealed", PROXY, { "x-forwarded-proto": "http" }), 403);
    // As a node of an older release forwards it: the node's own address must not count.
    assert.equal(await status("near", "127.0.0.1", { [PASSED_ON]: "n1" }), 403);
    const unproven = { [PASSED_ON]: "n1", "holdfast-forwarded-for": "0 https 192.0.2.9" };
    assert.equal(await status("far", "127.0.0.1", unproven), 403);
  });

  it("decide gRPC calls, and what a session is shown", async () => {
    const session = await node.session();
    assert.deepEqual(session.info.shares, ["open", "near"]);
    for (const share of ["near", "quiet"]) assert.equal(await statError(session, share), "");
    assert.match(await statError(session, "FAR"), /^share far is not served to (127\.0\.0\.1|::1)$/);
    assert.match(await statError(session, "sealed"), /only over an encrypted connection/);
    const { error } = await session.call({ stat: { share: "none", path: "" } });
    assert.doesNotMatch(error?.next ?? assert.fail(), /quiet|far/);
  });

  it("hold for a handle on another channel, in a unary call and in a reconnect", async () => {
    const session = await node.session();
    const createGuid = Buffer.alloc(16, 7);
    const open = { ...READING, share: "near", path: "f", kind: v1.HandleKind.PERSISTENT, createGuid };
    const handle = (await session.must({ open })).open?.handle ?? null;
    const read = { handle, offset: 0, length: 7 };
    const context = contextOf(session);
    const far = forwardedFor("192.0.2.9:5000");
    await node.rpc("FileService/Read", { ...read, context }, "anna", forwardedFor("::ffff:127.0.0.1:5000"));
    for (const metadata of [far, forwardedFor()])
      await assert.rejects(
        node.rpc("FileService/Read", { ...read, context }, "anna", metadata),
        /is not served to/,
      );
    const bound = await node.session({ bind: { context } }, far);
    assert.equal((await bound.call({ read })).error?.code, ErrorCode.ACCESS_DENIED);
    const reconnect = { handleId: handle?.persistent ?? null, createGuid, persistent: true, path: "f" };
    const resumed = await node.session({ resume: { context }, reconnects: [reconnect] }, far);
    assert.deepEqual(resumed.info.reconnected, []);
    assert.match((await resumed.call({ reconnect })).error?.message ?? "", /is not served to 192.0.2.9/);
  });

  it("follow the configuration file: a client that is shut out can only close", async () => {
    const client = await logon();
    await client.connectTree("open");
    const { file } = await client.create("g");
    node.configure(shares({ open: { networks: [] } }));
    const isDenied = async () =>
      (await send(client, writeRequest(file, "x"))).status === STATUS_ACCESS_DENIED;
    await until("it is in effect", WITHIN_MS, isDenied);
    assert.equal((await send(client, closeRequest(file))).status, 0);
  });

  it("follow an operator's change", async () => {
    await node.change("set", "far", { networks: ["127.0.0.0/8"], hidden: true });
    await until("it is in effect", WITHIN_MS, async () => (await node.dav("GET", "/far/f")).status === 200);
    assert.doesNotMatch((await node.dav("PROPFIND", "/")).body, /far/);
    await assert.rejects(
      node.change("set", "far", { networks: ["10.0.0.0/33"] }),
      /networks has "10.0.0.0\/33": an IP address/,
    );
  });
});

describe("networks, encrypt and hidden, with TLS", () => {
  const { node } = useNode(true);

  it("serve an encrypted share", async () => {
    assert.equal((await node.dav("GET", "/sealed/f")).body, "content");
    assert.equal(await statError(await node.session(), "sealed"), "");
    assert.equal((await node.console("/file?path=sealed:/f")).body, "content");
  });

  it("take no client's word for its address", async () => {
    assert.match(
      await statError(await node.session(undefined, forwardedFor("192.0.2.9:1")), "far"),
      /not served/,
    );
  });

  it("go by the browser's address at the console", async () => {
    assert.equal((await node.console("/file?path=near:/f")).body, "content");
    const { status, body } = await node.console("/file?path=near:/f", { from: OUTSIDE });
    assert.equal(status, 403);
    assert.match(body, /share near is not served to 127\.0\.0\.2/);
  });

  it("leave shares out of the lists of clients, and not of operators", async () => {
    const listedFor = async (name: string) => {
      const { nodes } = await node.rpc<v1.IListNodesReply>("Admin/ListNodes", {}, name);
      const { shares } = await node.rpc<v1.INodeState>("Admin/GetStatus", {}, name);
      assert.deepEqual(
        shares?.map((share) => share.name),
        nodes?.[0]?.shares,
      );
      return nodes?.[0]?.shares;
    };
    assert.deepEqual(await listedFor("anna"), ["open", "near", "sealed"]);
    assert.deepEqual(await listedFor("chief"), Object.keys(SETTINGS));
  });
});
