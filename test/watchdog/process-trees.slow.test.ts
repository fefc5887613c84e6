// Random process trees and random kills, against a mock of a node. Every process of a tree has one FIFO as its output, so the kernel
// tells whether any of them still runs, by another way than the one under test.
import assert from "node:assert/strict";
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import * as fs from "node:fs";
import { createServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import fc from "fast-check";
import { descendantsOf } from "../../src/watchdog/process-tree.js";
import { processOf, signal } from "../../src/watchdog/processes.js";
import { repeats, seedsOr } from "../soak.js";
import { until } from "../until.js";
import { guardsOf, watchdogsOf } from "./beside.js";

const WITHIN_MS = 30_000;
const urlOf = (path: string) => JSON.stringify(new URL(`../../src/${path}.js`, import.meta.url).href);

type Pick = <T>(...choices: T[]) => T;

function picker(seed: number): Pick {
  const numbers = fc.sample(fc.noBias(fc.nat()), { seed, numRuns: 2_000 });
  return (...choices) => choices[(numbers.pop() ?? 0) % choices.length] as (typeof choices)[number];
}

describe("a process tree", function () {
  this.timeout(120_000);
  let directory = "";
  let [fifo, scripts, address, stderr] = [0, 0, "", ""];
  let child: ChildProcess;
  /** For each report, whether a process of the tree still ran. */
  let reports: boolean[] = [];
  const node = createServer().on("stream", (stream, headers) => {
    if (headers[":path"]?.endsWith("/ReportEnd")) reports.push(anyRuns());
    stream.on("error", () => {}).resume();
    stream.respond({ "grpc-status": "0" }, { endStream: true });
  });

  before(async () => {
    await once(node.listen(0, "127.0.0.1"), "listening");
    address = `127.0.0.1:${(node.address() as AddressInfo).port}`;
  });
  after(() => void node.close());
  beforeEach(() => {
    [reports, stderr] = [[], ""];
    directory = fs.mkdtempSync(join(tmpdir(), "tree-"));
    execFileSync("mkfifo", [join(directory, "fifo")]);
    fifo = fs.openSync(join(directory, "fifo"), fs.constants.O_RDONLY | fs.constants.O_NONBLOCK);
  });
  afterEach(async () => {
    child.kill("SIGKILL");
    openGate();
    await until("all has ended", WITHIN_MS, () => !anyRuns() && watchdogsOf(child).length === 0);
    fs.closeSync(fifo);
    fs.rmSync(directory, { recursive: true });
  });

  function anyRuns(): boolean {
    try {
      return fs.readSync(fifo, Buffer.alloc(1)) > 0;
    } catch {
      return true;
    }
  }

  /** The processes of a tree wait for the end of descriptor 3. */
  const openGate = () => (child.stdio[3] as Writable).destroy();
  const said = (word: string) => until(`it says ${word}`, WITHIN_MS, () => stderr.includes(word));
  const reported = (count: number) => until("the end is reported", WITHIN_MS, () => reports.length >= count);

  function file(text: string, ending = "sh"): string {
    fs.writeFileSync(join(directory, `${++scripts}.${ending}`), text);
    return join(directory, `${scripts}.${ending}`);
  }

  /** A script that starts others before and after the gate opens, in every way of leaving a parent behind. */
  function script(pick: Pick, depth: number): string {
    const start = () => {
      const how = pick("", "", "setsid", "env -i", "env -i setsid", "timeout 100");
      return pick(`${how} sh @ &`, `(${how} sh @ &)`).replace("@", script(pick, depth - 1));
    };
    const some = () => Array.from({ length: depth > 0 ? pick(0, 1, 1, 2) : 0 }, start);
    const hops = "hop() { if [ $1 -gt 0 ]; then hop $(($1 - 1)) & else sleep 0.1; fi; }; hop 40";
    const last = pick("", "wait", "sleep 0.1", "exec sleep 0.2", "kill -KILL $$", hops);
    return file(
      [pick("", "trap '' TERM"), ...some(), pick("", "read _ <&3", "read _ <&3"), ...some(), last].join("\n"),
    );
  }

  function run(code: string, { isLeader = true, runtime = process.execPath, env = {} } = {}): void {
    const output = fs.openSync(join(directory, "fifo"), "w");
    child = spawn(runtime, [file(code, "mjs")], {
      stdio: ["ignore", output, "pipe", "pipe"],
      detached: isLeader,
      env: { ...process.env, TMPDIR: directory, ...env },
    });
    child.stderr?.on("data", (data) => (stderr += String(data)));
    fs.closeSync(output);
  }

  /** As pm2 does it. */
  function killTree(name: NodeJS.Signals): void {
    const pid = child.pid as number;
    for (const each of [...descendantsOf(pid), { pid }]) signal(each.pid, name);
  }

  describe("of a program with a watchdog", () => {
    const prelude = (module = urlOf("watchdog/program-watchdog")) => `
      import { spawn } from "node:child_process";
      import { randomBytes } from "node:crypto";
      import { once } from "node:events";
      import { parentPort, Worker } from "node:worker_threads";
      import { programWatchdog } from ${module};
      const watch = () => programWatchdog().watch({ node: "", secret: randomBytes(32) }, ["${address}"]);
      const start = (script, options) => spawn("/bin/sh", [script], { stdio: ["ignore", 1, "ignore", 3], ...options });
      const thread = async (path) => { const worker = new Worker(path); await once(worker, "message"); return worker; };
      setInterval(() => {}, 1_000);
      process.on("SIGTERM", () => process.exit());`;
    /** A thread has no way to know that its order has arrived, so it looks for its connection. */
    const LINKED = `while (!process.report.getReport().libuv.some((each) => each.type === "pipe" && each.is_active && !each.is_referenced))
      await new Promise((resume) => setTimeout(resume, 20));`;
    const inThread = (code: string) =>
      `thread(${JSON.stringify(file(`${prelude()} ${code}; parentPort.postMessage(0);`, "mjs"))})`;
    const watchdog = () => until("the watchdog runs", WITHIN_MS, () => watchdogsOf(child)[0]);

    for (const seed of seedsOr(1, repeats(12, 150)))
      it(`is reported when its last process has ended, and not before (seed ${seed})`, async () => {
        const pick = picker(seed);
        const start = (path: string) => {
          const code = `start("${path}", { detached: ${pick(true, false)}, env: ${pick("{}", "process.env")} })`;
          return pick(code, code, `await ${inThread(code)}`);
        };
        // What began before the watchdog is found through its parent, which must be there until the watchdog is.
        const early = pick("", start(file(`read _ <&3; sh ${script(pick, 1)} &`)));
        const watch = pick("watch()", `await (await ${inThread("watch()")}).terminate()`);
        const later = Array.from({ length: pick(0, 1, 2, 3) }, () => start(script(pick, 2)));
        const isLeader = pick(true, false);
        run([prelude(), early, watch, ...later, 'console.error("ready")'].join(";\n"), { isLeader });
        await said("ready");
        const pid = await watchdog();
        const isMarked = (each: { pid: number }) =>
          !/locks +unlimited/.test(fs.readFileSync(`/proc/${each.pid}/limits`, "utf8"));
        await until("all are marked", WITHIN_MS, () => descendantsOf(child.pid as number).every(isMarked));
        pick<() => unknown>(
          () => child.kill("SIGKILL"),
          () => child.kill("SIGTERM"),
          () => signal((isLeader ? -1 : 1) * (child.pid as number), "SIGKILL"),
          () => killTree(pick("SIGKILL", "SIGUSR2")),
        )();
        await sleep(pick(0, 5, 150, 150));
        openGate();
        await reported(1);
        await until("the watchdog has ended", WITHIN_MS, () => processOf(pid) === null);
        assert.deepEqual(reports, [false]);
      });

    it("is found by its environment where there is no prlimit", async () => {
      const daemon = file(`PATH=${process.env["PATH"]}; (setsid sh -c 'read _ <&3' &)`);
      run(`${prelude()} watch(); await once(start("${daemon}"), "exit"); console.error("ready")`, {
        env: { PATH: "/nowhere" },
      });
      await said("ready");
      await watchdog();
      child.kill("SIGKILL");
      await sleep(300);
      openGate();
      await reported(1);
      assert.deepEqual(reports, [false]);
    });

    it("has one watchdog for threads that come at once and one after another, and leaves no file", async () => {
      const one = `${inThread(`watch(); ${LINKED}`)}.then((worker) => worker.terminate())`;
      run(
        `${prelude()} await Promise.all([${one}, ${one}, ${one}]); await ${one}; watch(); console.error("ready")`,
      );
      await said("ready");
      await watchdog();
      assert.equal(watchdogsOf(child).length, 1);
      child.kill("SIGKILL");
      await reported(4);
      assert.deepEqual(
        fs.readdirSync(directory).filter((name) => name.includes("watchdog")),
        [],
      );
    });

    it("is reported without a directory for temporary files", async () => {
      run(`${prelude()} watch(); process.exit()`, { env: { TMPDIR: "/nowhere" } });
      await reported(1);
    });

    it("gets a warning, and no copy of itself, from an executable that is not Node.js", async () => {
      const runtime = join(directory, "program");
      fs.copyFileSync(process.execPath, runtime);
      run(`${prelude()} watch()`, { runtime });
      await said("HOLDFAST_NO_WATCHDOG] Warning: holdfast has no watchdog: it needs Node.js");
    });

    for (const format of ["esm", "cjs"] as const)
      it(`gets a warning from a bundle in ${format}`, async () => {
        const { build } = await import("rolldown");
        const module = JSON.stringify(
          new URL("../../src/watchdog/program-watchdog.js", import.meta.url).pathname,
        );
        const [input, bundle] = [
          file(`${prelude(module)} watch()`, "mjs"),
          file("", format === "esm" ? "mjs" : "cjs"),
        ];
        await build({ input, platform: "node", logLevel: "silent", output: { file: bundle, format } });
        run(`import ${JSON.stringify(bundle)}`);
        await said("holdfast has no watchdog: the library was bundled");
      });
  });

  describe("of a job with a guard", () => {
    async function guarded(command: string): Promise<{ guard: number; shell: number }> {
      run(`import { runGuarded } from ${urlOf("cli/lock/guarded")};
        import { Guard } from ${urlOf("cli/lock/guard")};
        const [guard, { signal }] = [new Guard(), new AbortController()];
        guard.tell({ lifeMs: 60_000, word: { node: "", secret: "00", coordinators: ["${address}"], writesBack: [] } });
        const lock = { name: "job", token: 1, lost: signal, recalled: signal, leftMs: () => 60_000 };
        await runGuarded({ words: ["sh", "${file(command)}"], descriptors: [3], say() {} }, lock, 60_000, guard);
        await guard.close();`);
      await said("ready");
      await until("the start is complete", WITHIN_MS, () =>
        /locks +unlimited/.test(fs.readFileSync(`/proc/${child.pid}/limits`, "utf8")),
      );
      return guardsOf(child)[0] ?? assert.fail("there is no guard");
    }
    const STAYS = "echo ready >&2; exec sleep 100";

    for (const seed of seedsOr(1, repeats(8, 100)))
      it(`ends after kills, and is not reported before (seed ${seed})`, async () => {
        const pick = picker(seed);
        const { guard, shell } = await guarded(`sh ${script(pick, 3)} 2>&- & ${STAYS}`);
        if (pick(true, false)) openGate();
        await sleep(pick(0, 5, 50));
        const kill = (["command", "both", "tree", "guard first"] as const)[seed % 4];
        const isOutside = !descendantsOf(child.pid as number).some(({ pid }) => pid === shell);
        if (kill === "both" || kill === "guard first") signal(guard, "SIGKILL");
        if (kill === "guard first")
          await until("the guard is replaced", WITHIN_MS, () =>
            guardsOf(child).some((each) => each.guard !== guard),
          );
        if (kill === "tree" && isOutside) killTree("SIGKILL");
        else child.kill("SIGKILL");
        await until("the job has ended", WITHIN_MS, () => !anyRuns());
        await until("the guard has ended", WITHIN_MS, () => processOf(shell) === null);
        if (kill === "command" || kill === "tree") assert.deepEqual(reports, [false]);
        assert.ok(!reports.includes(true));
      });

    it("is killed by the kernel when all that could end it are killed", async () => {
      const { guard, shell } = await guarded(`trap '' TERM IO; (sh -c 'read _ <&3' &); ${STAYS}`);
      for (const name of ["SIGSTOP", "SIGKILL"] as const)
        for (const pid of [shell, guard, child.pid as number]) signal(pid, name);
      await until("the job has ended", WITHIN_MS, () => !anyRuns());
    });

    for (const whom of ["every process", "the command's group", "the command"])
      it(`gets one SIGTERM of a signal to ${whom}`, async () => {
        const counts = `let count = 0; process.on("SIGTERM", () => console.error("signal", ++count));
          process.on("SIGUSR2", () => { console.error("in all", count); process.exit(); });
          setInterval(() => {}, 1_000); console.error("ready");`;
        await guarded(`exec ${process.execPath} ${file(counts, "mjs")}`);
        const pid = child.pid as number;
        if (whom === "every process")
          for (const each of [{ pid }, ...descendantsOf(pid)]) signal(each.pid, "SIGTERM");
        else signal(whom === "the command" ? pid : -pid, "SIGTERM");
        await said("signal 1");
        // Signals are forwarded in their order.
        child.kill("SIGUSR2");
        await said("in all");
        assert.match(stderr, /in all 1\n/);
      });
  });
});
