import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, ErrorCode, type Session } from "../../src/client/index.js";
import type { Lab } from "../lab/lab.js";
import { useLab } from "../lab/mocha.js";
import type { LabNode } from "../lab/node.js";
import { WITHIN_MS } from "../lab/processes.js";
import { TcpSmbClient } from "../lab/smb.js";
import { SMB2_LOGOFF, SMB2_QUERY_INFO, SMB2_SET_INFO } from "../../src/protocols/smb/wire/header.js";
import { fixed } from "../../src/testing/smb/talker.js";
import { closeRequest, must, writeRequest } from "../protocols/smb/requests.js";
import { SERVICE_ID } from "../service-user.js";
import { describeInSoak } from "../soak.js";
import { until } from "../until.js";
import { coherenceCases, contentOf } from "./coherence.js";

const MIB = 1024 * 1024;

async function at<T>(node: LabNode, use: (session: Session) => Promise<T>): Promise<T> {
  const session = await connect({ nodes: [node.grpc], deadlineMs: WITHIN_MS });
  try {
    return await use(session);
  } finally {
    await session.close();
  }
}

/** What the nodes say of their shares, by node. */
async function shareErrors(lab: Lab): Promise<string[]> {
  const rows = await lab.items<{ node: string; errors: string[] }>("status");
  return rows.map(({ errors }) => errors.filter((error) => error.includes("share demo")).join("; "));
}

/** The row of `check host` about the share's storage. */
async function checked(lab: Lab, node: LabNode): Promise<{ result: string; text: string }> {
  const command = [...lab.holdfast, "check", "host", "--config", node.configFile, "-o", "json"];
  const { stdout } = await node.host.run(command, { unprivileged: true });
  const { items } = JSON.parse(stdout) as { items: { check: string; result: string; text: string }[] };
  return items.find(({ check }) => check === "share demo") ?? assert.fail(stdout);
}

/** Bytes that the mount's FUSE server has handed to the kernel, or sent elsewhere. */
function writtenBy({ mountProcess }: LabNode): number {
  return Number(/^wchar: (\d+)/m.exec(readFileSync(`/proc/${mountProcess?.pid}/io`, "utf8"))?.[1]);
}

function onAnyStorage(lab: () => Lab): void {
  coherenceCases(() => lab().endpoints);

  it("reads a file that only one node uses from that host's page cache", () =>
    at(lab().nodes[0], async (session) => {
      const content = randomBytes(8 * MIB);
      await session.writeFile("demo:/private", content);
      const served = async () => {
        const handle = await session.open("demo:/private", { access: "read", shareMode: { read: true } });
        const before = writtenBy(lab().nodes[0]);
        for (let offset = 0; offset < content.length; offset += MIB / 2)
          assert.ok(content.subarray(offset, offset + MIB / 2).equals(await handle.read(offset, MIB / 2)));
        await handle.close();
        return writtenBy(lab().nodes[0]) - before;
      };
      assert.ok((await served()) >= content.length, "the first pass comes from the storage");
      await until(
        "a further pass comes from the cache",
        30_000,
        async () => (await served()) < content.length / 4,
      );
    }));

  it("gives SMB clients the inode number as file id", async () => {
    const [n1] = lab().nodes;
    const smb = await (await TcpSmbClient.connect(n1.address)).ready();
    const { file } = await smb.create("numbered");
    // MS-FSCC 2.4.22, FileInternalInformation.
    const { body } = await smb.must(SMB2_QUERY_INFO, fixed(41, { u8_2: 1, u8_3: 6, u32_4: 8, b_24: file }));
    await smb.must(SMB2_LOGOFF, fixed(4));
    smb.socket.destroy();
    const inode = await n1.host.must(["stat", "--format=%i", `${lab().mountPoint}/demo/numbered`]);
    assert.equal(body.readBigUInt64LE(8), BigInt(inode.trim()));
  });

  it("shows another host the write time that an SMB writer has set, before the close and after it", async () => {
    const [n1, n2] = lab().nodes;
    const smb = await (await TcpSmbClient.connect(n1.address)).ready();
    const { file } = await smb.create("dated");
    await must(smb, writeRequest(file, "text"));
    const head = fixed(33, { u8_2: 1, u8_3: 4, u32_4: 40, u16_8: 96, b_16: file });
    // MS-FSCC 2.4.7, FileBasicInformation: 1,000,000,000 s after 1970.
    await smb.must(
      SMB2_SET_INFO,
      Buffer.concat([head, fixed(40, { u64_0: 0, u64_16: 126_444_736_000_000_000n })]),
    );
    const seen = () => at(n2, async (session) => (await session.stat("demo:/dated")).modifiedMs);
    const before = await seen();
    await must(smb, closeRequest(file));
    await smb.must(SMB2_LOGOFF, fixed(4));
    smb.socket.destroy();
    assert.deepEqual([before, await seen()], [1e12, 1e12]);
  });

  it("passes the coherence probe and check host", async () => {
    const { result, text } = await checked(lab(), lab().nodes[0]);
    assert.match(`${result} ${text}`, /^ok .*shows the writes of n[23]/);
    assert.deepEqual(await shareErrors(lab()), ["", "", ""]);
  });
}

describe("CephFS with ceph-fuse's default options", function () {
  this.timeout(2 * WITHIN_MS);
  /** On storage that does not hang with the first share. */
  const other = { name: "other", path: "" };
  before(() => {
    other.path = mkdtempSync(join(tmpdir(), "holdfast-other-"));
  });
  const shares = [{ name: "demo" }, other];
  const lab = useLab({ storage: "ceph", shares }, { setfattr: "attr", rados: "ceph-common" });
  after(() => rmSync(other.path, { recursive: true }));

  onAnyStorage(lab);

  it("serves a directory with a quota", async () => {
    const [n1, n2] = lab().nodes;
    const directory = `${lab().mountPoint}/demo/quota`;
    await n1.host.must(["install", "-d", `-o${SERVICE_ID}`, `-g${SERVICE_ID}`, directory]);
    await n1.host.must(["setfattr", "-n", "ceph.quota.max_bytes", "-v", `${100 * MIB}`, directory]);
    const large = randomBytes(3 * MIB);
    await at(n1, async (session) => {
      await session.mkdir("demo:/quota/sub");
      for (const content of ["new", "replaced", large])
        await session.writeFile("demo:/quota/sub/put", content);
      const handle = await session.open("demo:/quota/made", { disposition: "create" });
      await handle.append(Buffer.from("appended"));
      await handle.close();
      await session.writeFile("demo:/quota/saved", "old");
      await session.rename("demo:/quota/made", "demo:/quota/saved", { replace: true });
    });
    await at(n2, async (session) => {
      assert.ok(large.equals(await contentOf(session, "demo:/quota/sub/put")));
      assert.equal(String(await contentOf(session, "demo:/quota/saved")), "appended");
      for (const file of ["saved", "sub/put"]) await session.remove(`demo:/quota/${file}`);
      await session.remove("demo:/quota/sub", { directory: true });
      await session.remove("demo:/quota", { directory: true });
    });
  });

  it("shows the nearest quota over SMB, and warns of a share that is at its quota", async () => {
    const [n1] = lab().nodes;
    const setQuota = (path: string, limit: number) =>
      n1.host.must([
        "setfattr",
        "-n",
        "ceph.quota.max_bytes",
        "-v",
        `${limit}`,
        `${lab().mountPoint}/${path}`,
      ]);
    await at(n1, async (session) => {
      for (const path of ["home", "home/sub"]) await session.mkdir(`demo:/${path}`);
    });
    await setQuota("demo", 500 * MIB);
    await setQuota("demo/home", 8 * MIB);
    const smb = await (await TcpSmbClient.connect(n1.address)).ready();
    const mibAt = async (path: string) => {
      const { file } = await smb.create(path);
      // MS-FSCC 2.5.4, FileFsFullSizeInformation.
      const { body } = await smb.must(
        SMB2_QUERY_INFO,
        fixed(41, { u8_2: 2, u8_3: 7, u32_4: 32, b_24: file }),
      );
      await must(smb, closeRequest(file));
      return [8, 16].map((offset) => (Number(body.readBigUInt64LE(offset)) * 4_096) / MIB);
    };
    try {
      assert.deepEqual(await mibAt("home\\sub\\empty"), [8, 8]);
      assert.equal((await mibAt("beside-home"))[0], 500);
      await setQuota("demo", 4_096);
      await until("status warns", WITHIN_MS, async () =>
        /: share demo is full\. Next: /.test((await lab().cli("status")).stderr),
      );
      await until(
        "the outer quota counts",
        WITHIN_MS,
        async () => String(await mibAt("home\\sub\\empty")) === "8,0",
      );
    } finally {
      await setQuota("demo", 0);
      await smb.must(SMB2_LOGOFF, fixed(4));
      smb.socket.destroy();
    }
  });

  it("keeps clients out of Ceph's snapshots", () =>
    at(lab().nodes[0], async (session) => {
      await session.writeFile("demo:/deleted", "secret");
      await lab().nodes[0].host.must(["mkdir", `${lab().mountPoint}/demo/.snap/before`]);
      await session.remove("demo:/deleted");
      const kept = await lab().nodes[0].host.must(["cat", `${lab().mountPoint}/demo/.snap/before/deleted`]);
      assert.equal(kept, "secret");
      await assert.rejects(contentOf(session, "demo:/.snap/before/deleted"), {
        code: ErrorCode.ACCESS_DENIED,
      });
      await lab().nodes[0].host.must(["rmdir", `${lab().mountPoint}/demo/.snap/before`]);
    }));

  it("serves another share at every node while this one hangs under more calls than there are threads", async () => {
    const sessions = await Promise.all(
      lab().endpoints.map((node) => connect({ nodes: [node], deadlineMs: WITHIN_MS })),
    );
    const owners = () => sessions.map(({ owner, epoch }) => `${owner}/${epoch}`);
    const before = owners();
    const group = await Promise.all(
      Array.from({ length: 10 }, () => connect({ nodes: [lab().nodes[0].grpc], deadlineMs: WITHIN_MS })),
    );
    lab().hangStorage();
    const hung = group.flatMap((session, i) =>
      Array.from({ length: 20 }, (_, n) =>
        assert.rejects(session.stat(`demo:/absent-${i}-${n}`), { code: ErrorCode.OBJECT_NAME_NOT_FOUND }),
      ),
    );
    try {
      await until("status tells of it", WITHIN_MS, async () =>
        (await shareErrors(lab())).every((error) =>
          error.includes("its storage hangs; no other node does better"),
        ),
      );
      for (let round = 0; round < 30; round++)
        for (const [i, session] of sessions.entries()) {
          await session.writeFile("other:/file", `${round} ${i}`);
          assert.equal(
            String(await contentOf(sessions.at(i - 1) as Session, "other:/file")),
            `${round} ${i}`,
          );
        }
      assert.deepEqual(owners(), before);
    } finally {
      lab().resumeStorage();
    }
    await Promise.all(hung);
    await Promise.all([...sessions, ...group].map((session) => session.close()));
  });

  it("lets a node join the log while its mount hangs", async () => {
    const node = lab().node("n3");
    await node.stop();
    node.mountProcess?.kill("SIGSTOP");
    try {
      node.start();
      await until("it reads from the log", WITHIN_MS, async () => {
        const checks = await (await fetch(`http://${node.http}/readyz?verbose`)).text();
        return /linearizable-read revision \d+/.test(checks);
      });
    } finally {
      node.mountProcess?.kill("SIGCONT");
    }
    await lab().untilReady();
  });

  // Last, since nothing evicts the dead host here. Its files hang for a minute.
  it("loses no file that a dead host has closed, and serves other files while that host's hang", async () => {
    const [n1, n2, n3] = lab().nodes;
    const sessionAt = ({ grpc }: LabNode) => connect({ nodes: [grpc], deadlineMs: WITHIN_MS });
    const survivors = await Promise.all([n1, n2].map(sessionAt));
    const stranded = await Promise.all([n3, n3, n3, n3].map(sessionAt));
    try {
      const others = [];
      for (const [i, session] of survivors.entries()) {
        await session.mkdir(`demo:/alive-${i}`);
        const handle = await session.open(`demo:/alive-${i}/file`, { disposition: "create" });
        others.push({ session, handle, directory: `demo:/alive-${i}` });
      }
      // The host that will die looks into the others' directories, as a sweep does.
      for (const { name, host } of [n1, n2]) {
        const directory = `${lab().mountPoint}/demo/.holdfast/node-${name}`;
        await n3.host.must(["ls", directory]);
        const seenMs = Date.now();
        await until(`${name} has renewed its directory`, WITHIN_MS, async () => {
          const seconds = await host.must(["stat", "--format=%.3Y", directory]);
          return Number(seconds) * 1000 > seenMs;
        });
      }
      // More than a node has threads for.
      const held = await Promise.all(
        stranded.map(async (session, i) => {
          await session.mkdir(`demo:/held-${i}`);
          await session.writeFile(`demo:/held-${i}/put`, "before");
          const open = (n: number) => session.open(`demo:/held-${i}/${n}`, { disposition: "create" });
          return Promise.all(Array.from({ length: 24 }, (_, n) => open(n)));
        }),
      );
      await Promise.all(held.flat().map((handle) => handle.write(0, Buffer.from("before"))));
      const saved = await (stranded[0] as Session).open("demo:/held-0/saved", {
        disposition: "create",
        kind: "plain",
      });
      const { ino } = statSync(`/proc/${n3.host.pid}/root${lab().mountPoint}/demo/held-0/saved`);
      // So much that the mount has not written it back by itself at the close.
      await saved.write(0, randomBytes(7 * MIB));
      await saved.close();
      n3.mountProcess?.kill("SIGSTOP");
      await n3.die();
      // No mount can read it before the host is given up. Its second object has what follows the first 4 MiB.
      const object = ["rados", "--pool=data", "stat", `${ino.toString(16)}.00000001`];
      assert.match(await lab().storageHost.must(object), new RegExp(`size ${3 * MIB}$`, "m"));

      let written = 0;
      for (const handle of held.flat())
        handle.write(0, Buffer.from("after")).then(
          () => (written += 1),
          () => undefined,
        );
      await until("the sessions have moved", WITHIN_MS, async () =>
        (await lab().items<{ owner: string }>("sessions")).every(({ owner }) => owner !== "n3"),
      );
      for (let n = 0; n < 5; n++)
        for (const { session, handle, directory } of others) {
          await handle.lock({ offset: n, length: 1 });
          await handle.write(n, Buffer.from("x"));
          await session.writeFile(`${directory}/put`, n === 0 ? randomBytes(2 * MIB) : "small");
          const made = await session.open(`${directory}/${n}`, { disposition: "create", access: "all" });
          await made.write(0, Buffer.from("x"));
          await made.setDeleteOnClose(true);
          await made.close();
        }
      assert.equal(written, 0, "the dead host's files hung all the while");
    } finally {
      for (const session of [...survivors, ...stranded]) session.abandon();
    }
  });
});

describe("GlusterFS with the options of the manual", function () {
  this.timeout(2 * WITHIN_MS);
  onAnyStorage(useLab({ storage: "gluster" }));
});

// In CI, integration/caching-mounts has nodes on mounts that cache, and dead-host has `install` reject this one.
describeInSoak("GlusterFS with its default options", function () {
  this.timeout(2 * WITHIN_MS);
  // Accepted at first, for the lab waits until all its nodes are ready.
  const shares = [{ name: "demo", acceptIncoherent: true }];
  const lab = useLab({ storage: "gluster", mountOptions: [], volumeOptions: {}, shares });
  const options = "attribute-timeout=0,entry-timeout=0,negative-timeout=0.*write-behind off";
  const advice = new RegExp(`visible late here.*${options}`);

  it("is served by all nodes where the operator accepts that, and status gives Gluster's own options", async () => {
    await until("all nodes warn", WITHIN_MS, async () =>
      (await shareErrors(lab())).every((error) => advice.test(error)),
    );
    await lab().untilReady();
  });

  it("is otherwise served by one node, and fails check host", async () => {
    await Promise.all(lab().nodes.map((node) => node.stop()));
    for (const node of lab().nodes) {
      lab().configure(node, { shares: [{ name: "demo", path: `${lab().mountPoint}/demo` }] });
      node.start();
    }
    await until("two nodes leave the share to the third", WITHIN_MS, async () => {
      const errors = await shareErrors(lab());
      assert.equal(errors.filter((error) => /left to n\d,/.test(error)).length, 2, errors.join("\n"));
      return errors.every((error) => advice.test(error));
    });
    const { result, text } = await checked(lab(), lab().nodes[2]);
    assert.equal(result, "fail");
    assert.match(text, new RegExp(`the mount caches.*${options}`));
    const session = await connect({ nodes: lab().endpoints, deadlineMs: WITHIN_MS });
    await session.writeFile("demo:/kept", "by the first");
    const first = session.owner;
    await lab().node(first).kill();
    assert.equal(String(await contentOf(session, "demo:/kept")), "by the first");
    await session.close();
  });
});
