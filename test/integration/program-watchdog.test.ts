import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, connectKeys, type Session } from "../../src/client/index.js";
import { watchdogsOf } from "../watchdog/beside.js";
import { bin, ended, TestCluster, until } from "./cluster.js";
import { has, root } from "./leader-programs.js";

/** Far below the timeouts of a minute, so only a report can have passed the lock on. */
const SOON_MS = 20_000;
const LOCK = (name: string) => `await session.lock("${name}", { watchdog: true }); console.log("has it");`;

describe("the watchdog of a program", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let session: Session;
  const children: ChildProcess[] = [];

  before(async () => {
    cluster = await TestCluster.start();
    session = await connect({ nodes: cluster.endpoints.split(",") });
  });
  after(async () => {
    for (const child of children) child.kill("SIGKILL");
    await session?.close();
    await cluster?.destroy();
  });

  const source = (code: string) => `import { connect, connectKeys } from "holdfast/client";
    const nodes = "${cluster.endpoints}".split(",");
    const session = await connect({ nodes });
    ${code}`;

  function start(...args: string[]): ChildProcess {
    children.push(spawn(process.execPath, args, { cwd: root, detached: true }));
    return children.at(-1) as ChildProcess;
  }

  async function program(code: string): Promise<ChildProcess> {
    const child = start("--input-type=module", "-e", source(code));
    await once(child.stdout as NodeJS.ReadableStream, "data");
    return child;
  }

  const watchdogOf = (child: ChildProcess) => until("it runs", SOON_MS, () => watchdogsOf(child)[0]);
  const runs = (pid: number) =>
    existsSync(`/proc/${pid}`) && !readFileSync(`/proc/${pid}/stat`, "utf8").includes(") Z ");
  const job = (name: string, script: string, ...flags: string[]) =>
    start(
      bin,
      "--endpoints",
      cluster.endpoints,
      "lock",
      "--life",
      "60s",
      ...flags,
      name,
      "--",
      "sh",
      "-c",
      script,
    );

  it("is one process for its locks and keys, passes them on after a kill of the whole group, and ends", async () => {
    const peer = connectKeys({ nodes: cluster.endpoints.split(","), server: "peer", leaseMs: 60_000 });
    await peer.register();
    const child = await program(`
      const keys = connectKeys({ nodes, server: "doomed", leaseMs: 60_000, watchdog: true });
      await keys.claim("key", new Uint8Array(1));
      await session.lock("unwatched");
      await (await connect({ nodes })).lock("second", { watchdog: true });
      ${LOCK("first")}`);
    await watchdogOf(child);
    const watchdogs = watchdogsOf(child);
    assert.equal(watchdogs.length, 1);
    process.kill(-(child.pid as number), "SIGKILL");
    for (const name of ["first", "second"]) await session.lock(name, { deadlineMs: SOON_MS });
    await until("the key has moved", SOON_MS, async () => (await peer.get("key"))?.owner === "peer");
    assert.equal(await session.tryLock("unwatched"), null);
    await until("the watchdog has ended", SOON_MS, () => !watchdogs.some(runs));
    await peer.leave();
  });

  it("keeps no program from its exit, and says nothing of one that is only stopped", async () => {
    const exits = start("--input-type=module", "-e", source(`${LOCK("closed")} await session.close();`));
    assert.deepEqual(await ended(exits).then(({ code, stderr }) => [code, stderr]), [0, ""]);
    const stopped = await program(LOCK("stopped"));
    stopped.kill("SIGSTOP");
    await assert.rejects(session.lock("stopped", { deadlineMs: 1_500 }), /while waiting for lock/);
    stopped.kill("SIGKILL");
    await session.lock("stopped", { deadlineMs: SOON_MS });
  });

  it("waits for the end of the process when only a worker thread has ended", async () => {
    const inWorker = source(
      `${LOCK("worker")} (await import("node:worker_threads")).parentPort.postMessage(1);`,
    );
    const url = JSON.stringify(new URL("../../src/bundle/client.js", import.meta.url).href);
    const text = inWorker.replace('"holdfast/client"', url).replace('console.log("has it");', "");
    const child = await program(`
      const { Worker } = await import("node:worker_threads");
      const worker = new Worker(new URL("data:text/javascript,${encodeURIComponent(text)}"), { execArgv: [] });
      worker.once("message", () => worker.terminate().then(() => console.log("ended")));`);
    await assert.rejects(session.lock("worker", { deadlineMs: 1_000 }), /while waiting for lock/);
    child.kill("SIGKILL");
    await session.lock("worker", { deadlineMs: SOON_MS });
  });

  it("tells the program when it is gone", async () => {
    const child = await program(LOCK("bereft"));
    const said = once(child.stderr as NodeJS.ReadableStream, "data");
    process.kill(await watchdogOf(child), "SIGKILL");
    assert.match(String(await said), /HOLDFAST_NO_WATCHDOG.*its process has ended.*after their timeouts/);
  });

  it("outlives a container's program under the guide's first process, and warns as the first process itself", async function () {
    const inside = ["--user", "--map-root-user", "--pid", "--fork", "--mount-proc"];
    if (!has("unshare", ...inside, "true")) this.skip();
    const [, wrapper = ""] =
      /^sh -c '(.*)'$/m.exec(readFileSync(join(root, "docs/coding/locks.md"), "utf8")) ?? [];
    const run = (name: string, ...command: string[]) => {
      const PROGRAM = source(`${LOCK(name)} setTimeout(() => process.exit(3), 200);`);
      return ended(
        spawn("unshare", [...inside, ...command], { cwd: root, env: { ...process.env, PROGRAM } }),
      );
    };
    const node = `${process.execPath} --input-type=module -e "$PROGRAM"`;
    assert.equal((await run("wrapped", "sh", "-c", wrapper.replace("node leader.mjs anna", node))).code, 3);
    await session.lock("wrapped", { deadlineMs: SOON_MS });
    assert.match((await run("first process", "sh", "-c", `exec ${node}`)).stderr, /HOLDFAST_NO_WATCHDOG/);
  });

  it("of holdfast lock reports only when the job has ended and --min-hold has passed", async () => {
    const [file, beganMs] = [join(cluster.folder, "job"), performance.now()];
    const child = job("job", `trap '' TERM; echo $$ >${file}; echo; exec sleep 60`, "--min-hold", "3s");
    await once(child.stdout as NodeJS.ReadableStream, "data");
    child.kill("SIGKILL");
    await session.lock("job", { deadlineMs: SOON_MS });
    assert.equal(runs(Number(readFileSync(file, "utf8"))), false);
    assert.ok(performance.now() - beganMs >= 3_000);
  });

  it("is no part of a transfer, which ends the job of holdfast lock by SIGTERM", async () => {
    const child = job("moved", "trap 'echo terminated; exit 0' TERM; echo; while sleep 0.1; do :; done");
    const end = ended(child);
    await once(child.stdout as NodeJS.ReadableStream, "data");
    assert.equal((await cluster.items("locks", "--path", "moved")).length, 1);
    const alone = await cluster.cli("transfer", "--lock", "moved");
    assert.match(alone.stderr, /nobody waits for lock moved.*nothing was changed/);
    assert.equal(alone.code, 6);
    const next = session.lock("moved");
    await until("a client waits", SOON_MS, async () => {
      return (await cluster.cli("transfer", "--lock", "moved", "--dry-run")).code === 0;
    });
    assert.equal(child.exitCode, null);
    assert.match(
      (await cluster.cli("transfer", "--lock", "moved")).stdout,
      /^lock moved has passed from .*: sh to /,
    );
    await next;
    const { code, stdout, stderr } = await end;
    assert.deepEqual([code, stdout], [4, "\nterminated\n"]);
    assert.match(stderr, /an operator has passed it to its next waiter/);
  });
});
