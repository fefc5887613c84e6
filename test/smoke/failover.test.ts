import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { localConfig } from "../../src/cli/local-cluster.js";
import { frameOf, Framer } from "../../src/protocols/smb/wire/frames.js";
import { SMB2_READ } from "../../src/protocols/smb/wire/header.js";
import { STATUS_SHARING_VIOLATION } from "../../src/protocols/smb/wire/status.js";
import { context, fixed, PASSWORD, SmbTalker } from "../../src/testing/smb/talker.js";
import { bin, freePorts, TestCluster, until } from "../integration/cluster.js";
import { uidsOf } from "../service-user.js";

const TEXT = "acknowledged before the kill";
const CREATE_GUID = Buffer.alloc(16, 0xc5);
const SMB2_DHANDLE_FLAG_PERSISTENT = 2;
const FILE_OPEN = 1;
const FILE_CREATE = 2;
/** Where the create contexts begin in the body of a CREATE response (MS-SMB2 2.2.14). */
const CONTEXTS_AT = 88;

/** SMB2_CREATE_DURABLE_HANDLE_REQUEST_V2 (MS-SMB2 2.2.13.2.11). */
function durableRequest(): Buffer {
  const request = Buffer.alloc(32);
  request.writeUInt32LE(120_000);
  request.writeUInt32LE(SMB2_DHANDLE_FLAG_PERSISTENT, 4);
  CREATE_GUID.copy(request, 16);
  return context.list(["DH2Q", request]);
}

/** SMB2_CREATE_DURABLE_HANDLE_RECONNECT_V2 (MS-SMB2 2.2.13.2.12). */
function durableReconnect(fileId: Buffer): Buffer {
  const flags = Buffer.from([SMB2_DHANDLE_FLAG_PERSISTENT, 0, 0, 0]);
  return context.list(["DH2C", Buffer.concat([fileId, CREATE_GUID, flags])]);
}

for (const deferCommits of [true, false])
  describe(`a cluster of three processes with deferCommits: ${deferCommits}`, function () {
    this.timeout(300_000);
    let cluster: TestCluster;
    let smbPorts: number[];
    const sockets: Socket[] = [];

    before(async () => {
      cluster = await TestCluster.create();
      smbPorts = await freePorts(3);
      const users = join(cluster.folder, "users");
      execFileSync(process.execPath, [bin, "users", "passwd", "anna", "--users", users], {
        input: `${PASSWORD}\n`,
        stdio: "pipe",
      });
      cluster.nodes.forEach((node, i) => {
        const withSmb = { ...node, smb: `127.0.0.1:${smbPorts[i]}` };
        const config = localConfig(withSmb, cluster.nodes, cluster.share, {}, users);
        writeFileSync(node.config, `${config}deferCommits: ${deferCommits}\n`);
      });
      cluster.startAll();
      await cluster.untilReady();
    });
    after(async () => {
      for (const socket of sockets) socket.destroy();
      await cluster?.destroy();
    });

    async function smbClient(node: number, guid: number, previousSessionId = 0n): Promise<SmbTalker> {
      const socket = connect(smbPorts[node] ?? 0, "127.0.0.1");
      sockets.push(socket);
      await once(socket, "connect");
      const send = (message: Buffer) => void socket.write(Buffer.concat([frameOf([message]), message]));
      const client = new SmbTalker(send, Buffer.alloc(16, guid));
      const framer = new Framer((message) => client.receive(message));
      socket.on("data", (bytes) => framer.take(bytes));
      for (const event of ["error", "close"]) socket.on(event, () => client.end());
      assert.equal((await client.negotiate()).status, 0);
      assert.equal(await client.logon("anna", PASSWORD, previousSessionId), 0);
      assert.equal((await client.connectTree()).status, 0);
      return client;
    }

    /** As SMB clients do, connects again until a node answers: on a stalled machine any node may lose its lease. */
    const retried = <T>(what: string, attempt: () => Promise<T>) => until(what, 90_000, attempt);

    it("runs its nodes unprivileged", () => {
      for (const { name } of cluster.nodes) {
        const uids = uidsOf(cluster.pid(name));
        assert.ok(uids.length === 4 && !uids.includes(0), `${name}: ${uids.join(" ")}`);
      }
    });

    it("keeps a file that was put, and its persistent SMB handle, when the handle's node is killed", async () => {
      const local = join(cluster.folder, "report.txt");
      writeFileSync(local, TEXT);
      const put = await cluster.cli("files", "put", local, "demo:/report.txt");
      assert.equal(put.code, 0, put.stderr);

      const exclusive = { disposition: FILE_OPEN, sharing: 0 };
      const { opened, sessionId } = await retried("n1 opens the file", async () => {
        const client = await smbClient(0, 1);
        const opened = await client.create("report.txt", { ...exclusive, contexts: durableRequest() });
        assert.equal(opened.status, 0);
        return { opened, sessionId: client.sessionId };
      });
      const granted = context.read(opened.body.subarray(CONTEXTS_AT)).get("DH2Q");
      assert.equal(granted?.readUInt32LE(4), SMB2_DHANDLE_FLAG_PERSISTENT);

      // Its response may precede its outcome.
      const client = await retried("n1 takes another client", () => smbClient(0, 3));
      assert.equal((await client.create("new.txt", { disposition: FILE_CREATE })).status, 0);

      await cluster.kill("n1");

      const text = await retried("n2 resumes the handle", async () => {
        const client = await smbClient(1, 1, sessionId);
        const resumed = await client.create("report.txt", { contexts: durableReconnect(opened.file) });
        assert.equal(resumed.status, 0);
        assert.deepEqual(resumed.file.subarray(0, 8), opened.file.subarray(0, 8));
        return (await client.must(SMB2_READ, fixed(49, { u32_4: 100, b_16: resumed.file }))).body.subarray(
          16,
        );
      });
      assert.equal(text.toString(), TEXT);

      await retried("n3 enforces the handle's share mode", async () => {
        const { status } = await (await smbClient(2, 2)).create("report.txt", exclusive);
        assert.equal(status, STATUS_SHARING_VIOLATION);
        return true;
      });

      await retried("n3 has the file that was created last", async () => {
        assert.equal((await (await smbClient(2, 4)).create("new.txt", exclusive)).status, 0);
        return true;
      });
    });
  });
