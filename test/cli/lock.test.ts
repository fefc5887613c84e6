import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Guard } from "../../src/cli/lock/guard.js";
import { type HeldLock, runGuarded } from "../../src/cli/lock/guarded.js";
import { checkWords } from "../../src/cli/lock/target.js";
import { buildProgram } from "../../src/cli/program.js";
import { ErrorCode, HoldfastError } from "../../src/client/index.js";
import { until } from "../until.js";

const LIFE_MS = 5_000;

describe("the words of holdfast lock", () => {
  function check(line: string): void {
    const lock = buildProgram().commands.find((each) => each.name() === "lock") ?? assert.fail();
    const [name = "", ...command] = lock.parseOptions(line.split(" ")).operands;
    checkWords(name, command, ["node", "holdfast", "lock", ...line.split(" ")]);
  }

  it("need a name before --", () => {
    for (const line of ["-- echo hi", "-- true", "--wait 0 -- echo echo", "-- git log -- file"])
      assert.throws(() => check(line), /the name of the lock is missing/, line);
  });

  it("have no name that only looks like another", () => {
    for (const name of ["a\r", "a ", " a", "a\u00a0", "a\tb"])
      assert.throws(() => checkWords(name, ["true"], ["lock", name, "--", "true"]), /white space at an end/);
    checkWords("a b", ["true"], ["lock", "a b", "--", "true"]);
  });

  it("may repeat the name and -- in the command", () => {
    for (const line of ["a echo hi", "echo -- echo", "a --shared -- git log -- a", "a -- a -- a"])
      check(line);
  });

  it("need a command, and lose none of its words to an option", () => {
    for (const line of ["a", "a --"]) assert.throws(() => check(line), /there is no command/);
    assert.throws(() => check("a echo hi --shared"), /an option stands among/);
  });
});

describe("a command under a lock", function () {
  this.timeout(60_000);
  let directory = "";
  let file = "";
  const wrappers: ChildProcess[] = [];
  let said: string[] = [];
  const guarded = async (words: string[], lock: HeldLock, lifeMs: number) => {
    const guard = new Guard();
    const command = { words, descriptors: [], say: (line: string) => said.push(line) };
    try {
      return await runGuarded(command, lock, lifeMs, guard);
    } finally {
      await guard.close();
    }
  };
  beforeEach(() => {
    said = [];
    directory = mkdtempSync(join(tmpdir(), "holdfast-job-"));
    file = join(directory, "pid");
  });
  afterEach(() => {
    for (const wrapper of wrappers.splice(0)) wrapper.kill("SIGKILL");
    rmSync(directory, { recursive: true });
  });

  function held(leftMs = () => LIFE_MS): HeldLock & { readonly revoke: () => void } {
    const lost = new AbortController();
    const revoke = () => lost.abort(new HoldfastError(ErrorCode.FILE_FORCED_CLOSED, "closed"));
    return {
      name: "nightly",
      token: 7,
      lost: lost.signal,
      recalled: new AbortController().signal,
      leftMs: () => (lost.signal.aborted ? 0 : leftMs()),
      revoke,
    };
  }

  /** A shell command whose process ignores SIGTERM, and writes its pid. */
  const stubborn = () => `sh -c 'trap "" TERM; echo $$ > ${file}.new; mv ${file}.new ${file}; exec sleep 50'`;

  async function started(): Promise<number> {
    await until("the job runs", 30_000, () => existsSync(file));
    return Number(readFileSync(file, "utf8"));
  }

  function runs(pid: number): boolean {
    try {
      return !readFileSync(`/proc/${pid}/stat`, "utf8").includes(") Z ");
    } catch {
      return false;
    }
  }

  /** A process that runs the job under a lock which stays confirmed for as long as that process runs. */
  function wrapper(script: string): ChildProcess {
    const code = `
      import { runGuarded } from ${JSON.stringify(new URL("../../src/cli/lock/guarded.js", import.meta.url).href)};
      import { Guard } from ${JSON.stringify(new URL("../../src/cli/lock/guard.js", import.meta.url).href)};
      const { signal } = new AbortController();
      const lock = { name: "nightly", token: 7, lost: signal, recalled: signal, leftMs: () => 2000 };
      await runGuarded({ words: ["sh", "-c", process.argv[1]], descriptors: [], say() {} }, lock, 2000, new Guard());`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", code, script], { detached: true });
    wrappers.push(child);
    return child;
  }

  it("ends with its own exit code, or as a shell tells of its signal", async () => {
    const ending = (...command: string[]) => guarded(command, held(), LIFE_MS);
    assert.deepEqual(await ending("sh", "-c", "exit $HOLDFAST_TOKEN"), { code: 7 });
    assert.deepEqual(await ending("sh", "-c", "kill -KILL $$"), { code: 137 });
    const none = await ending("/nowhere/to/be/found");
    assert.equal("notStarted" in none && (none.notStarted as NodeJS.ErrnoException).code, "ENOENT");
  });

  it("waits for what it has left in the background, but for no daemon", async () => {
    const late = `(sleep 0.2; echo 1 > ${file}) &`;
    assert.deepEqual(await guarded(["sh", "-c", late], held(), LIFE_MS), { code: 0 });
    assert.ok(existsSync(file));
    rmSync(file);
    await guarded(["sh", "-c", `setsid ${stubborn()} &`], held(), LIFE_MS);
    const daemon = await started();
    assert.ok(runs(daemon));
    process.kill(daemon, "SIGKILL");
    assert.deepEqual(said, []);
  });

  it("names what it terminates when the lock is lost after the command's end", async () => {
    const lock = held();
    const ending = guarded(["sh", "-c", `${stubborn()} &`], lock, LIFE_MS);
    const pid = await started();
    lock.revoke();
    assert.deepEqual(await ending, { lost: "the cluster has revoked the lock" });
    assert.match(said.join(), new RegExp(`terminated .*\\(pid ${pid}\\)`));
  });

  it("is killed once the lock runs out, also where its shell ends at SIGTERM and its child does not", async () => {
    let leftMs = LIFE_MS;
    const ending = guarded(
      ["sh", "-c", `${stubborn()}; true`],
      held(() => leftMs),
      LIFE_MS,
    );
    const pid = await started();
    leftMs = LIFE_MS * 0.2;
    assert.deepEqual(await ending, { lost: "no node has responded for 3 s" });
    assert.equal(runs(pid), false);
  });

  it("is killed when the lock is revoked, with a child that has left its session and its environment", async () => {
    const lock = held();
    const ending = guarded(["sh", "-c", `env -i setsid ${stubborn()} & wait`], lock, LIFE_MS);
    const pid = await started();
    lock.revoke();
    assert.deepEqual(await ending, { lost: "the cluster has revoked the lock" });
    assert.equal(runs(pid), false);
  });

  it("is not started under a lock that is about to run out", async () => {
    const ending = await guarded(
      ["touch", file],
      held(() => 100),
      LIFE_MS,
    );
    assert.deepEqual([Object.keys(ending), existsSync(file)], [["lost"], false]);
  });

  for (const signal of ["SIGKILL", "SIGSTOP"] as const)
    it(`ends after a ${signal} to the wrapper's group`, async () => {
      const child = wrapper(`setsid ${stubborn()} & wait`);
      await once(child, "spawn");
      const pid = await started();
      assert.ok(child.pid);
      process.kill(-child.pid, signal);
      await until("the job has ended", 20_000, () => !runs(pid));
    });
});
