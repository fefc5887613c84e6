import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bin, TestCluster, until } from "./cluster.js";

const AWAIT = 'await() { until [ -e "$1" ]; do sleep 0.02; done; }';
/** Prints how many SIGINTs it got. It ends a second after the first. */
const COUNTS_INTERRUPTS = `"$NODE" -e 'let n = 0; setTimeout(() => {}, 1e5)
  process.on("SIGINT", () => n++ || setTimeout(() => { fs.writeFileSync("count", n + "\\n"); process.exit() }, 1000))
  fs.writeFileSync("began", String(process.ppid))'`;

/** Scripts for bash, in which `$L` takes the lock, each with what it prints. `settled` waits until the lock is free. */
const JOBS: Record<string, readonly [script: string, printed: string, onTerminal?: boolean]> = {
  "an exit code": ["$L sh -c 'echo out; echo err >&2; exit 42'; echo $?", "out\nerr\n42\n"],
  "a command that is killed": ["$L sh -c 'kill -KILL $$'; echo $?", "137\n"],
  "standard input": ["seq 3 | $L tac", "3\n2\n1\n"],
  "a compressor behind tee": [
    "$L bash -c 'seq 300000 | tee >(sort -r | gzip >out.gz) >/dev/null'; echo $?; settled; zcat out.gz | wc -l",
    "0\n300000\n",
  ],
  "a slow logger": [
    `$L bash -c 'exec > >(sleep 0.3; cat >log); seq 200; exit 3'; echo $?; settled; wc -l <log`,
    "3\n200\n",
  ],
  "a child in the background, on a terminal": [
    "$L sh -c '(sleep 0.3; echo late >log) &'; settled; cat log",
    "late\n",
    true,
  ],
  "descriptors above 2": [
    `$L bash -c 'cat <&4 >&3; echo high >&200' 3>&1 4< <(echo piped) 200>log; cat log`,
    "piped\nhigh\n",
  ],
  "words as they are": [`$L printf '[%s]' '' 'a b' --shared '$x' '\\n'`, "[][a b][--shared][$x][\\n]"],
  "bytes that are not UTF-8": [
    `V=$'\\xe9\\n' $L sh -c 'printf %s "$V" "$@" | od -An -tx1' - $'\\xe8' '' 'é\\n' $'\\xff1\\n'`,
    " e9 0a e8 c3 a9 5c 6e ff 31 0a\n",
  ],
  nohup: [
    `nohup $L bash -c '${AWAIT}; touch began; await go; echo done' & await began; kill -HUP $!; sleep 0.2; touch go; wait $!; echo $?`,
    "done\n0\n",
  ],
  "nohup, when the terminal's shell hangs up": [
    `set -m; nohup $L bash -c '${AWAIT}; touch began; await go; echo done' >log 2>&1 </dev/null & set +m
    await began; kill -HUP -$!; sleep 0.2; touch go; await log; settled; cat log`,
    "done\n",
    true,
  ],
  "/dev/tty behind a pipe": ["echo piped | $L sh -c 'cat >/dev/tty'", "piped\n", true],
  "one SIGINT to its process group": [
    `set -m; $L ${COUNTS_INTERRUPTS} & set +m; await began; kill -INT -$!; settled; cat count`,
    "1\n",
    true,
  ],
};

describe("a job under holdfast lock", function () {
  this.timeout(240_000);
  let cluster: TestCluster;
  let root = "";

  before(async () => {
    root = mkdtempSync(join(tmpdir(), "holdfast-flock-"));
    cluster = await TestCluster.create();
    cluster.startAll();
    await cluster.untilReady();
  });
  after(async () => {
    await cluster?.destroy();
    rmSync(root, { recursive: true });
  });

  let locks = 0;
  const holdfast = (flags = "") => `${process.execPath} ${bin} lock ${flags} job${++locks} --`;

  function begin(locker: string, script: string, onTerminal = false) {
    const cwd = mkdtempSync(join(root, "job-"));
    writeFileSync(join(cwd, "script"), `exec 2>&1; ${AWAIT}; settled() { $L true; }\n${script}\n`);
    const [program = "", ...args] = onTerminal
      ? ["script", "-qec", "bash script", "/dev/null"]
      : ["bash", "script"];
    const env = {
      ...process.env,
      SHELL: "/bin/sh",
      HOLDFAST_ENDPOINTS: cluster.endpoints,
      NODE: process.execPath,
      L: locker,
    };
    const child = spawn(program, args, { cwd, env, detached: true });
    let printed = "";
    child.stdout.on("data", (data) => (printed += String(data).replaceAll("\r", "")));
    return { cwd, printed: () => printed, ended: once(child, "close").then(() => printed) };
  }

  /** bash reports the end of a job that began under `set -m`. */
  const withoutJobReports = (printed: string) => printed.replace(/^\[\d\][^]*?(?=^(1|done)\n)/m, "");

  for (const [name, [script, expected, onTerminal]] of Object.entries(JOBS))
    it(`is as under flock: ${name}`, async () => {
      const both = ["flock lockfile", holdfast()].map((locker) => begin(locker, script, onTerminal).ended);
      assert.deepEqual((await Promise.all(both)).map(withoutJobReports), [expected, expected]);
    });

  it("gets a SIGINT that is sent to holdfast lock alone, on a terminal", async () => {
    const script = `$L ${COUNTS_INTERRUPTS} & await began; kill -INT $!; wait $!; cat count`;
    assert.equal(await begin(holdfast(), script, true).ended, "1\n");
  });

  it("is named while its child keeps the lock, and does not end with 0 if that is terminated", async () => {
    const job = begin(holdfast(), "$L sh -c 'sleep 200 &' & await go; kill $!; wait $!; echo $?");
    await until("it says for whom it waits", 60_000, () => job.printed().includes("waiting for sleep (pid"));
    const other = await cluster.cli("lock", "--wait", "0s", `job${locks}`, "--", "true");
    writeFileSync(join(job.cwd, "go"), "");
    assert.match(await job.ended, /^holdfast: terminated sleep \(pid \d+\)\n143\n$/m);
    assert.equal(other.code, 124, other.stderr);
  });

  it("does not wait out --min-hold after SIGTERM", async () => {
    const script = "$L sh -c 'touch began; sleep 200' & await began; kill $!; wait $!; echo $?";
    assert.equal(await begin(holdfast("--min-hold 1h"), script).ended, "143\n");
  });

  it("loses no word to an option of holdfast", async () => {
    const { code, stdout, stderr } = await cluster.cli("lock", "a", "echo", "hi", "--shared");
    assert.deepEqual([code, stdout], [2, ""]);
    assert.match(stderr, /-- COMMAND/);
  });

  it("is told of an outage that began while it waited", async () => {
    const holder = begin(holdfast("--life 5m"), `$L bash -c '${AWAIT}; touch began; await go'`);
    await until("the lock is held", 60_000, () => existsSync(join(holder.cwd, "began")));
    const waiter = begin(
      `${process.execPath} ${bin} lock --wait 8s job${locks} --`,
      "$L true 2>said; echo $?",
    );
    const said = () => readFileSync(join(waiter.cwd, "said"), { encoding: "utf8", flag: "a+" });
    await until("it waits", 60_000, () => said().includes("waiting. See"));
    await Promise.all(cluster.nodes.slice(1).map(({ name }) => cluster.kill(name)));
    const code = await waiter.ended;
    writeFileSync(join(holder.cwd, "go"), "");
    await holder.ended;
    assert.equal(code, "4\n", said());
    assert.doesNotMatch(said(), /another client; nothing was run/);
  });
});
