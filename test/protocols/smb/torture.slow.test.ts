import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { PASSWORD } from "./client.js";
import { LoopbackNodes } from "./loopback.js";
import { sambaConfig } from "./samba.js";

/** So many tests of each suite have to pass, whatever becomes of the list. */
const GATES: Readonly<Record<string, number>> = {
  connect: 1,
  tcon: 1,
  mkdir: 1,
  credits: 3,
  read: 4,
  rw: 2,
  rename: 8,
  compound: 15,
  compound_find: 3,
  compound_async: 2,
  dir: 4,
  getinfo: 3,
  create: 8,
  fileid: 2,
  sharemode: 3,
  deny: 2,
  lock: 21,
  lease: 33,
  oplock: 34,
  "durable-open": 22,
  "durable-v2-open": 15,
  "durable-v2-delay": 2,
  "durable-open-disconnect": 1,
  replay: 30,
  session: 15,
  notify: 19,
  timestamps: 10,
  ioctl: 23,
};

/** Most of these tests wait most of the time. */
const LANES = 12;
/** They count seconds, and a busy machine has few: what differs is seen again, with fewer beside it each time. */
const LANES_AGAIN = [4, 1];
/** Tests of one suite in one process; what a process needs to start is more than many of them take. */
const TOGETHER = 8;
const ALL = process.env["TORTURE"] === "all";
const WITHIN_MS = ALL ? 600_000 : 200_000;

interface Expected {
  readonly name: string;
  readonly result: string;
  readonly slow: boolean;
}

/** The list, without the extra ones unless they are asked for. */
function list(): Expected[] {
  const lines = readFileSync("test/protocols/smb/torture.txt", "utf8").split("\n");
  return lines
    .filter((line) => line !== "" && !line.startsWith("#"))
    .filter((line) => !line.startsWith("extra ") || ALL)
    .map((line) => {
      const [, mark, result = "", name = ""] =
        /^(slow |extra )?(pass|fail|skip) (\S+)/.exec(line) ?? assert.fail(line);
      return { name, result, slow: mark !== undefined };
    });
}

const suiteOf = (name = "") => name.split(".")[0];
const alone = ({ name }: Expected) => [name];

/** The slow ones first, so that none is waited for at the end; then a few tests of one suite each. */
function groupsOf(tests: readonly Expected[]): string[][] {
  const groups: string[][] = [];
  for (const { name } of tests.filter(({ slow }) => !slow)) {
    const last = groups.at(-1);
    if (last !== undefined && last.length < TOGETHER && suiteOf(last[0]) === suiteOf(name)) last.push(name);
    else groups.push([name]);
  }
  return [...tests.filter(({ slow }) => slow).map(alone), ...groups];
}

const RESULTS: Readonly<Record<string, string>> = {
  success: "pass",
  failure: "fail",
  error: "fail",
  skip: "skip",
};

/** Runs some tests against a node of their own; answers what each has come to, with the reason that it gives. */
async function torture(config: string, names: readonly string[]): Promise<Map<string, string>> {
  const nodes = new LoopbackNodes({ continuouslyAvailable: true });
  const port = await nodes.start("n1");
  const args = [
    ...["//127.0.0.1/demo", "-p", `${port}`, "-U", `anna%${PASSWORD}`, "-s", config],
    ...["--fullname", "--option=torture:progress=no", ...names.map((name) => `smb2.${name}`)],
  ];
  const child = spawn("smbtorture", args, { cwd: dirname(config), stdio: ["ignore", "pipe", "pipe"] });
  let said = "";
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding("utf8").on("data", (text: string) => (said += text));
  const timer = setTimeout(() => child.kill("SIGKILL"), WITHIN_MS);
  await new Promise((resolve) => child.once("close", resolve));
  clearTimeout(timer);
  nodes.close();
  const results = new Map<string, string>();
  for (const [, word = "", name = "", why = ""] of said.matchAll(
    /^(success|failure|error|skip): smb2\.(\S+)(?: \[\n(.*))?/gm,
  ))
    results.set(name, `${RESULTS[word]}${why === "" ? "" : ` ${why}`}`);
  return results;
}

describe("SMB: the tests of Samba", () => {
  it("are listed as passing, as many as each gate wants", () => {
    const passing = list().filter(({ result }) => result === "pass");
    for (const [suite, wanted] of Object.entries(GATES)) {
      const count = passing.filter(({ name }) => suiteOf(name) === suite).length;
      assert.ok(count >= wanted, `${suite}: ${count}, not ${wanted}`);
    }
  });

  it("come to what the list says", async function () {
    if (spawnSync("smbtorture", ["--version"]).status !== 0) {
      console.log("      SKIPPED: smbtorture is not installed (Debian: apt-get install samba-testsuite)");
      return this.skip();
    }
    this.timeout(3.5 * WITHIN_MS);
    const folder = mkdtempSync(join(tmpdir(), "holdfast-smb-"));
    const config = sambaConfig(folder);
    const expected = list();
    const came = new Map<string, string>();
    const run = async (groups: string[][], lanes: number) => {
      const lane = async () => {
        for (let names = groups.shift(); names !== undefined; names = groups.shift())
          for (const [name, result] of await torture(config, names)) came.set(name, result);
      };
      await Promise.all(Array.from({ length: lanes }, lane));
    };
    const unexpected = () => expected.filter(({ name, result }) => came.get(name)?.split(" ")[0] !== result);
    await run(groupsOf(expected), LANES);
    for (const lanes of LANES_AGAIN) {
      for (const { name } of unexpected())
        console.log(`      (again: ${name}: ${came.get(name) ?? "did not end"})`);
      await run(unexpected().map(alone), lanes);
    }
    rmSync(folder, { recursive: true });
    const different = unexpected().map(
      ({ name, result }) => `${name}: ${came.get(name) ?? "did not end"}, not ${result}`,
    );
    assert.deepEqual(different, []);
    console.log(`      ${expected.filter(({ result }) => result === "pass").length} tests pass`);
  });
});
