import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { askEach } from "../../src/admin/ask.js";
import * as present from "../../src/client/index.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { ROOT } from "../compat/declarations.js";
import { PRINTED_BY_KEYS, PRINTED_BY_LOCKS, printedWith } from "../compat/run-programs.js";
import { assertSame, readDirectory, replayed } from "../upgrade/directory.js";
import { expectedOf } from "../upgrade/recorded.js";
import { LATEST_RELEASE, moduleOf, programOrSkip } from "../upgrade/release-program.js";
import { type ClientLibrary, Work } from "../upgrade/work.js";
import { type Ended, ended, TestCluster, until } from "./cluster.js";

const WITHIN_MS = 60_000;
const APPEND_INTERVAL_MS = 20;

describe(`a rolling upgrade from release ${LATEST_RELEASE}, with the default lease and clients of both programs`, function () {
  this.timeout(600_000);
  const { version } = expectedOf(LATEST_RELEASE);
  let cluster: TestCluster;
  let program: string;
  let older: ClientLibrary;
  let works: readonly Work[] = [];
  /** The release's `holdfast lock`, whose job runs from before the upgrade until its input ends. */
  let job: { readonly child: ChildProcess; readonly ended: Promise<Ended> };
  /** A program of each library, which holds a named lock and has run a request. */
  const holders: {
    name: string;
    session: present.Session;
    lock: present.NamedLock;
    server: present.ResumeKeys;
  }[] = [];

  before(async function () {
    program = programOrSkip(this, LATEST_RELEASE);
    older = await moduleOf<ClientLibrary>(program, "client/index.js");
    cluster = await TestCluster.create();
    for (const { name } of cluster.nodes) cluster.programs.set(name, program);
    cluster.startAll();
    await cluster.untilReady();
    await untilVersion(version);
    works = [new Work(present, addresses(), "present"), new Work(older, addresses(), "older")];
    await Promise.all(works.map((work) => work.begin()));
    for (const [name, library] of Object.entries({ present, older })) {
      const options = { nodes: addresses(), deadlineMs: WITHIN_MS };
      const session = await library.connect(options);
      const server = library.connectKeys({
        ...options,
        server: `once-${name}`,
        group: "once",
        resolve: () => "resolved",
      });
      holders.push({ name, session, server, lock: await session.lock(name) });
      await server.once(`once/${name}`, 1, { intent: () => name, effect: () => "first" });
    }
    job = lockOfRelease("--", "sh", "-c", 'echo "$HOLDFAST_TOKEN"; cat');
    await Promise.race([once(job.child.stdout ?? assert.fail(), "data"), job.ended]);
  });
  after(async () => {
    for (const work of works) work.abandon();
    for (const { session, server } of holders) {
      session.abandon();
      server.close();
    }
    job?.child.kill("SIGKILL");
    job?.child.stdin?.end();
    await cluster?.destroy();
  });

  const leftBy = (name: string) => join(cluster.folder, `left-by-${name}`);
  const addresses = () => cluster.nodes.map(({ grpc }) => grpc);
  const untilVersion = (wanted: number) =>
    until(`all members have cluster version ${wanted}`, WITHIN_MS, async () => {
      const statuses = await askEach({ endpoints: addresses(), timeoutMs: WITHIN_MS }, "GetStatus", {});
      return statuses.every((status) => "value" in status && status.value.clusterLevel === wanted);
    });

  function lockOfRelease(...args: string[]) {
    const bin = join(program, "bin", "holdfast.js");
    const child = spawn(process.execPath, [
      bin,
      "--endpoints",
      cluster.endpoints,
      "lock",
      "nightly",
      ...args,
    ]);
    return { child, ended: ended(child) };
  }

  /** Replaces the program of a member, while clients of the release append through one handle and store under one key. */
  async function upgrade(name: string): Promise<void> {
    const options = { nodes: addresses(), deadlineMs: WITHIN_MS };
    const session = await older.connect(options);
    const handle = await session.open(`demo:/appended-${name}`, { disposition: "create" });
    const server = older.connectKeys({ ...options, server: `during-${name}`, incarnation: 1 });
    let key = await server.claim(name, new Uint8Array());
    const replacing = { isOver: false };
    let acknowledged = "";
    const work = async () => {
      for (let line = 1; !replacing.isOver; line++) {
        await handle.append(Buffer.from(`${line}\n`));
        acknowledged += `${line}\n`;
        // It fails if the key has had another owner, or has lost a store.
        const expectVersion = Number(key.version);
        key = await server.store(name, Number(key.epoch), Buffer.from(`${line}\n`), { expectVersion });
        await new Promise((go) => setTimeout(go, APPEND_INTERVAL_MS));
      }
    };
    try {
      await Promise.all([work(), replace(name).finally(() => (replacing.isOver = true))]);
      const { epoch, version: stores, state } = (await server.get(name)) ?? assert.fail("the key is gone");
      assert.deepEqual([epoch, stores], [key.epoch, key.version]);
      assert.equal(Buffer.from(state ?? []).toString(), /\d+\n$/.exec(acknowledged)?.[0]);
    } finally {
      server.close();
      await session.close();
    }
    assert.equal(readFileSync(join(cluster.share, `appended-${name}`), "utf8"), acknowledged);
  }

  async function replace(name: string): Promise<void> {
    assert.equal((await cluster.kill(name, "SIGTERM")).code, 0);
    await cp(join(cluster.node(name).data, "db"), join(leftBy(name), "db"), { recursive: true });
    cluster.programs.delete(name);
    cluster.startNode(name);
    await cluster.untilReady();
  }

  async function assertServes(): Promise<void> {
    await Promise.all(works.map((work) => work.check()));
    for (const { name, lock, server } of holders) {
      assert.equal(lock.lost.aborted, false, name);
      assert.equal(
        await server.once(`once/${name}`, 1, { intent: () => name, effect: () => "again" }),
        "first",
      );
      assert.equal((await server.get(`once/${name}`))?.owner, `once-${name}`);
    }
    await Promise.all(works.map((work) => work.round()));
  }

  it("keeps handles, locks, resume keys and the cluster version while a member is old", async () => {
    for (const name of ["n1", "n2"]) {
      await upgrade(name);
      await assertServes();
      await untilVersion(version);
    }
  });

  it("raises the cluster version after the last member, and keeps them still", async () => {
    await upgrade("n3");
    await untilVersion(NEWEST_LEVEL);
    await assertServes();
  });

  it("keeps the lock of the release's job throughout, and shares that lock with the library", async () => {
    const session = await present.connect({ nodes: addresses(), deadlineMs: WITHIN_MS });
    try {
      assert.equal(await session.tryLock("nightly"), null);
      job.child.stdin?.end();
      const { code, stdout, stderr } = await job.ended;
      assert.equal(code, 0, stderr);
      const lock = await session.lock("nightly");
      assert.ok(lock.token > Number.parseInt(stdout, 10));
      const blocked = await lockOfRelease("--wait", "0", "--", "echo", "ran").ended;
      assert.deepEqual([blocked.code === 0, blocked.stdout], [false, ""]);
      await lock.release();
      const free = await lockOfRelease("--", "echo", "ran").ended;
      assert.deepEqual([free.code, free.stdout], [0, "ran\n"], free.stderr);
    } finally {
      await session.close();
    }
  });

  it("keeps the named locks of both libraries until they are released", async () => {
    const session = await present.connect({ nodes: addresses(), deadlineMs: WITHIN_MS });
    try {
      for (const { name, lock } of holders) {
        assert.equal(await session.tryLock(name), null, name);
        await lock.release();
        assert.ok((await session.lock(name, { deadlineMs: WITHIN_MS })).token > lock.token, name);
      }
    } finally {
      await session.close();
    }
  });

  it("runs programs of 0.4.0 unchanged: on resume keys with either package, and on locks with this one", async () => {
    const printed = await Promise.all([
      printedWith(program, "older", cluster.endpoints, "keys"),
      printedWith(ROOT, "present", cluster.endpoints, "keys"),
      printedWith(ROOT, "present", cluster.endpoints, "locks"),
    ]);
    assert.deepEqual(printed, [PRINTED_BY_KEYS, PRINTED_BY_KEYS, PRINTED_BY_LOCKS]);
  });

  // It comes last, since a replay holds the event loop, on which the key servers of this process renew their leases.
  it("gives the records that the release has written, from entries that either program proposed", async () => {
    for (const { name } of cluster.nodes) {
      const { entries, applied, state } = await readDirectory(leftBy(name));
      assertSame(state, replayed(entries, applied), name);
    }
  });
});
