import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { connect, createServer, type Server as SocketServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Server, ServerCredentials, status, type UntypedServiceImplementation } from "@grpc/grpc-js";
import { startWatchdog } from "../../src/watchdog/watchdog.js";
import { WatchdogLink } from "../../src/watchdog/link.js";
import { watchdogSocket, endedFile, type NodeWord } from "../../src/watchdog/protocol.js";
import type { v1 } from "../../src/wire/index.js";
import { services } from "../../src/wire/services.js";
import { until } from "../until.js";

const LINK = new URL("../../src/watchdog/link.js", import.meta.url).href;
const WITHIN_MS = 60_000;
/** Longer than from one look of a node at its watchdog to the next. */
const REST_MS = 2_500;

/** A coordinator that only hears reports. The first `deaf` of them it rejects. */
async function coordinator(deaf = 0) {
  const heard: { node: string; secret: string }[] = [];
  const server = new Server();
  const handlers = {
    reportEnd: (call: { request: v1.EndReport }, done: (error: object | null, reply?: object) => void) => {
      const { node, secret } = call.request;
      if (deaf-- > 0) return done({ code: status.NOT_FOUND, details: "not known yet" });
      heard.push({ node, secret: Buffer.from(secret).toString("hex") });
      done(null, {});
    },
  };
  server.addService(
    { ReportEnd: services.Coordinator["reportEnd"] ?? services.Coordinator["ReportEnd"] } as never,
    {
      ReportEnd: handlers.reportEnd,
    } as unknown as UntypedServiceImplementation,
  );
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  );
  return { heard, address: `127.0.0.1:${port}`, stop: () => server.forceShutdown() };
}

describe("the companion of a node", function () {
  this.timeout(240_000);
  let directory = "";
  let watchdog: SocketServer;
  const said: string[] = [];
  const children: ChildProcess[] = [];
  const stops: (() => void)[] = [];

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-companion-"));
    watchdog = await startWatchdog(directory, (line) => said.push(line));
  });
  afterEach(() => {
    for (const child of children.splice(0)) child.kill("SIGKILL");
    for (const stop of stops.splice(0)) stop();
    watchdog.close();
    said.length = 0;
    rmSync(directory, { recursive: true });
  });

  /** A process that stands for the node: it tells its word and lives on. */
  async function node(word: NodeWord): Promise<ChildProcess> {
    const { node: name } = word;
    const script = join(directory, "node.mjs");
    writeFileSync(
      script,
      `import { WatchdogLink } from ${JSON.stringify(LINK)};
       const link = new WatchdogLink(${JSON.stringify(directory)}, () => (${JSON.stringify(word)}));
       process.once("SIGUSR2", () => { link.leave(); clearInterval(living); });
       const living = setInterval(() => {}, 1_000);`,
    );
    const child = spawn(process.execPath, [script], { stdio: ["ignore", "ignore", "inherit"] });
    children.push(child);
    await until("the companion knows it", WITHIN_MS, () => said.includes(`${name} is here`));
    return child;
  }

  it("tells every coordinator when the process was killed, with its secret, and not before", async () => {
    const [one, two] = [await coordinator(), await coordinator(2)];
    stops.push(one.stop, two.stop);
    const word = {
      node: "n1",
      secret: "ab".repeat(32),
      coordinators: [one.address, two.address],
      writesBack: [directory],
    };
    const child = await node(word);
    child.kill("SIGSTOP");
    await until("the process is stopped", WITHIN_MS, () => isStopped(child));
    assert.deepEqual(one.heard, [], "a stopped process has not ended");
    child.kill("SIGKILL");
    await until("both know", WITHIN_MS, () => one.heard.length > 0 && two.heard.length > 0);
    assert.deepEqual(one.heard, [{ node: "n1", secret: word.secret }]);
    assert.deepEqual(two.heard, one.heard, "one that refuses at first is told again");
    await until("it says so", WITHIN_MS, () => said.includes("n1 ended: 2 of 2 coordinators know"));
  });

  it("says nothing of a node that has taken its leave, nor of a stranger at its socket", async () => {
    const one = await coordinator();
    stops.push(one.stop);
    const child = await node({ node: "n1", secret: "00", coordinators: [one.address], writesBack: [] });
    const ended = new Promise((resolve) => child.once("exit", resolve));
    child.kill("SIGUSR2");
    await ended;
    const stranger = connect(join(directory, "companion.sock"));
    stranger.write("no word of a node\n");
    await new Promise((resolve) => stranger.once("close", resolve));
    // A node that comes after them is still heard.
    const next = await node({ node: "n2", secret: "01", coordinators: [one.address], writesBack: [] });
    next.kill("SIGKILL");
    await until("the next one is reported", WITHIN_MS, () => one.heard.length > 0);
    assert.deepEqual(one.heard, [{ node: "n2", secret: "01" }]);
  });

  it("leaves a 1 in the data folder for keepalived, however the node ended, until its next start", async () => {
    const word = { node: "n1", secret: "00", coordinators: [], writesBack: [] };
    for (const signal of ["SIGKILL", "SIGUSR2"] as const) {
      said.length = 0;
      const child = await node(word);
      assert.equal(existsSync(endedFile(directory)), false);
      child.kill(signal);
      await until("it is there", WITHIN_MS, () => existsSync(endedFile(directory)));
      await until("it says so", WITHIN_MS, () => readFileSync(endedFile(directory), "utf8") === "1\n");
    }
  });

  /** A coordinator, and the word of a node that knows it. */
  async function cluster(...writesBack: string[]) {
    const { heard, address, stop } = await coordinator();
    stops.push(stop);
    return { heard, word: { node: "n1", secret: "00", coordinators: [address], writesBack } };
  }

  /** Puts a process in the watchdog's place, with the command of its unit. Programs in `directory` come first for it. */
  async function deployed(log: "pipe" | number = "pipe"): Promise<ChildProcess> {
    await new Promise((resolve) => watchdog.close(resolve));
    const unit = readFileSync("deploy/holdfast-companion.service", "utf8");
    const [, line = ""] = /^ExecStart=\S+node (.*)$/m.exec(unit) ?? assert.fail(unit);
    const args = line
      .split(" ")
      .map((arg) => arg.replace("/opt/holdfast", ".").replace("/var/lib/holdfast", directory));
    const env = { PATH: `${directory}:${process.env["PATH"]}` };
    const child = spawn(process.execPath, args, { env, stdio: ["ignore", "ignore", log] });
    children.push(child);
    if (child.stderr) createInterface(child.stderr).on("line", (text) => said.push(text));
    await until("it listens", WITHIN_MS, () => existsSync(watchdogSocket(directory)));
    return child;
  }

  it("reports the end when the data disk is full", async () => {
    const { heard, word } = await cluster();
    const child = await node(word);
    symlinkSync("/dev/full", endedFile(directory));
    child.kill("SIGKILL");
    await until("it is reported", WITHIN_MS, () => heard.length > 0);
    assert.match(said.join("\n"), /keepalived could not be notified.*ENOSPC/);
  });

  it("reports the end when its log cannot be written", async () => {
    const { heard, word } = await cluster();
    const full = openSync("/dev/full", "w");
    stops.push(() => closeSync(full));
    const child = await deployed(full);
    await until("it is reported", WITHIN_MS, () => {
      connect(watchdogSocket(directory))
        .on("error", () => undefined)
        .end(`${JSON.stringify(word)}\n`);
      return heard.length > 0 || child.exitCode !== null;
    });
    assert.equal(child.exitCode, null);
  });

  it("reports no end where it has hung up itself", async () => {
    const { heard, word } = await cluster();
    for (const [node, nonsense] of [
      ["garbled", "no word\n"],
      ["endless", "x".repeat(100_000)],
    ] as const) {
      const living = connect(watchdogSocket(directory)).on("error", () => undefined);
      living.write(`${JSON.stringify({ ...word, node })}\n`);
      await until("they have met", WITHIN_MS, () => said.includes(`${node} is here`));
      await new Promise((resolve) => living.once("close", resolve).write(nonsense));
    }
    (await node(word)).kill("SIGKILL");
    await until("a later end is reported", WITHIN_MS, () => said.join().includes("n1 ended"));
    assert.deepEqual(heard, [{ node: "n1", secret: "00" }]);
  });

  it("outlives connections that it cannot take", () => {
    for (const code of ["ENFILE", "ENOMEM"]) watchdog.emit("error", new Error(code));
    assert.match(said.join(), /ENFILE.*ENOMEM/);
  });

  it("is not missed by a node that has never had one", async () => {
    const { word } = await cluster();
    const link = new WatchdogLink(join(directory, "without-a-watchdog"), () => word);
    // One of these looks comes between the failure of a connect and the close of its socket.
    for (let turn = 0; turn < 20; turn++) {
      for (let tick = 0; tick < 5; tick++) {
        link.look();
        await new Promise((next) => process.nextTick(next));
      }
      await new Promise((next) => setImmediate(next));
    }
    link.leave();
    await new Promise((next) => setImmediate(next));
    const laterMs = performance.now() + 60_000;
    performance.now = () => laterMs;
    const problem = link.problem();
    Reflect.deleteProperty(performance, "now");
    assert.equal(problem, "");
  });

  it("does not stop a node that cannot remove the mark of its last end", async () => {
    const { word } = await cluster();
    mkdirSync(endedFile(directory));
    const link = new WatchdogLink(directory, () => word);
    await until("they have met", WITHIN_MS, () => said.includes("n1 is here"));
    assert.match(link.problem(), /keepalived may consider this node down/);
    rmSync(endedFile(directory), { recursive: true });
    link.look();
    assert.equal(link.problem(), "");
    link.leave();
    await until("it has left", WITHIN_MS, () => existsSync(endedFile(directory)));
  });

  for (const [what, code, outcome, reported] of [
    ["reports only after the share is synced", 0, "n1 ended: 1 of 1", ["n2", "n1"]],
    ["reports nothing when the share's sync fails", 1, "its end was not reported", ["n2"]],
  ] as const)
    it(what, async () => {
      const { heard, word } = await cluster("/the/share");
      const running = join(directory, "sync.runs");
      const script = `#!/bin/sh\necho "$@" >"$0.runs"\nwhile [ -e "$0.runs" ]; do sleep 0.02; done\nexit ${code}\n`;
      writeFileSync(join(directory, "sync"), script, { mode: 0o755 });
      await deployed();
      (await node(word)).kill("SIGKILL");
      await until("the sync runs", WITHIN_MS, () => readFileSync(running, "utf8") === "-f /the/share\n");
      // A report that did not wait would come before that of a later end.
      (await node({ ...word, node: "n2", writesBack: [] })).kill("SIGKILL");
      await until("the later end is reported", WITHIN_MS, () => said.join().includes("n2 ended"));
      rmSync(running);
      await until("it says what came of it", WITHIN_MS, () => said.join().includes(outcome));
      assert.deepEqual(
        heard.map((report) => report.node),
        reported,
      );
    });

  it("ends on SIGTERM, and reports nothing of a node that lives", async () => {
    const { heard, word } = await cluster();
    const child = await deployed();
    await node(word);
    child.kill("SIGTERM");
    assert.deepEqual(await once(child, "exit"), [0, null]);
    assert.deepEqual([heard, existsSync(endedFile(directory))], [[], false]);
  });

  it("completes a report in flight before it ends on SIGTERM", async () => {
    const { heard, word } = await cluster();
    // The signal comes while the share is synced.
    writeFileSync(join(directory, "sync"), "#!/bin/sh\nkill -TERM $PPID\n", { mode: 0o755 });
    const exited = once(await deployed(), "exit");
    (await node({ ...word, writesBack: ["/the/share"] })).kill("SIGKILL");
    assert.deepEqual(await exited, [0, null]);
    assert.deepEqual(heard, [{ node: "n1", secret: "00" }]);
  });

  it("takes at most 50 MB, and does no work while nothing happens", async () => {
    const { word } = await cluster();
    const { pid } = await deployed();
    await node(word);
    // Load can delay a thread, but it wakes none that waits for nothing.
    let last = { work: "", sinceMs: 0 };
    await until("it rests", WITHIN_MS, () => {
      const work = workOf(pid);
      if (work !== last.work) last = { work, sinceMs: performance.now() };
      return performance.now() - last.sinceMs >= REST_MS;
    });
    const memory = readFileSync(`/proc/${pid}/smaps_rollup`, "utf8");
    const mb = (name: string) =>
      (Number(new RegExp(`^${name}: +(\\d+)`, "m").exec(memory)?.[1]) * 1024) / 1e6;
    const told = ["Pss", "Rss", "Anonymous"].map((name) => `${name} ${mb(name).toFixed(1)} MB`).join(", ");
    console.log(`      ${told}`);
    // Most of what is resident is the code of Node.js, which it shares with its node. Pss counts its part of that.
    assert.ok(mb("Pss") <= 50, told);
  });

  it("is missed by its node when it was there and does not come back", async () => {
    watchdog.close();
    let met: Socket | undefined;
    const passing = createServer((socket) => (met = socket)).listen(watchdogSocket(directory));
    const word = { node: "n1", secret: "", coordinators: [], writesBack: [] };
    const link = new WatchdogLink(directory, () => word);
    await until("they have met", WITHIN_MS, () => (met?.bytesRead ?? 0) > 0);
    assert.equal(link.problem(), "");
    passing.close();
    met?.destroy();
    await until("the node says so", WITHIN_MS, () => /its watchdog has exited/.test(link.problem()));
    link.leave();
  });
});

/** Changes whenever a thread of the process has run: its processor time, and how often it has left the processor. */
function workOf(pid: number | undefined): string {
  const ticks = readFileSync(`/proc/${pid}/stat`, "utf8").split(" ").slice(13, 15);
  const switches = readdirSync(`/proc/${pid}/task`).map((thread) =>
    readFileSync(`/proc/${pid}/task/${thread}/status`, "utf8").match(/ctxt_switches:.*/g),
  );
  return JSON.stringify([ticks, switches]);
}

async function isStopped(child: ChildProcess): Promise<boolean> {
  const { readFile } = await import("node:fs/promises");
  return / T /.test(await readFile(`/proc/${child.pid}/stat`, "utf8"));
}
