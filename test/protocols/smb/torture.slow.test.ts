import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { PASSWORD } from "./client.js";
import { LoopbackNodes } from "./loopback.js";
import { sambaConfig } from "./samba.js";
import { noteRepeat } from "../../repeated.js";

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
  ioctl: 41,
};

/** Most of these tests wait most of the time. */
const LANES = 12;
/** They count seconds, and a busy machine has few: what differs is seen again, with fewer beside it each time. */
const LANES_AGAIN = [4, 1];
/** Tests of one suite in one process; what a process needs to start is more than many of them take. */
const TOGETHER = 8;
/** "all", or a regular expression for the names to run. */
const CHOICE = process.env["TORTURE"] ?? "";
const ALL = CHOICE === "all";
const WITHIN_MS = ALL ? 600_000 : 200_000;

interface Expected {
  /** "slow", "extra", "elsewhere", or empty: see the head of the list. */
  readonly mark: string;
  readonly result: string;
  readonly name: string;
  readonly reason: string;
}

const LIST: readonly Expected[] = readFileSync("test/protocols/smb/torture.txt", "utf8")
  .split("\n")
  .filter((line) => line !== "" && !line.startsWith("#"))
  .map((line) => {
    const [, mark = "", result = "", name = "", reason = ""] =
      /^(?:(slow|extra|elsewhere) )?(pass|fail|skip) (.+?)(?: {2}\((.+)\))?$/.exec(line) ?? assert.fail(line);
    return { mark, result, name, reason };
  });
const PASSING = LIST.filter(({ result }) => result === "pass");

/** The tests that this run covers. */
function chosen(): Expected[] {
  const here = LIST.filter(({ mark }) => mark !== "elsewhere");
  if (CHOICE === "") return here.filter(({ mark }) => mark !== "extra");
  return ALL ? here : here.filter(({ name }) => new RegExp(CHOICE).test(name));
}

const suiteOf = (name = "") => name.split(".")[0];
const alone = ({ name }: Expected) => [name];

/** The slow ones first, so that none is waited for at the end; then a few tests of one suite each. */
function groupsOf(tests: readonly Expected[]): string[][] {
  const groups: string[][] = [];
  for (const { name } of tests.filter(({ mark }) => mark === "")) {
    const last = groups.at(-1);
    if (last !== undefined && last.length < TOGETHER && suiteOf(last[0]) === suiteOf(name)) last.push(name);
    else groups.push([name]);
  }
  return [...tests.filter(({ mark }) => mark !== "").map(alone), ...groups];
}

const RESULTS: Readonly<Record<string, string>> = {
  success: "pass",
  failure: "fail",
  error: "fail",
  skip: "skip",
};

/** Runs some tests against a node of their own. Returns the result of each, with smbtorture's reason. */
async function torture(config: string, names: readonly string[]): Promise<Map<string, string>> {
  const nodes = new LoopbackNodes({ continuouslyAvailable: true });
  const port = await nodes.start("n1");
  const args = [
    ...["//127.0.0.1/demo", "-p", `${port}`, "-U", `anna%${PASSWORD}`, "-s", config],
    ...["--fullname", "--option=torture:progress=no", "--option=client min protocol=SMB2_02"],
    ...names.map((name) => `smb2.${name}`),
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
    /^(success|failure|error|skip): smb2\.(.+?)(?: \[\n(.*)|$)/gm,
  ))
    results.set(name, `${RESULTS[word]}${why === "" ? "" : ` ${why}`}`);
  return results;
}

describe("SMB: the tests of Samba", () => {
  it("are listed as passing, as many as each gate wants", () => {
    for (const [suite, wanted] of Object.entries(GATES)) {
      const count = PASSING.filter(({ name }) => suiteOf(name) === suite).length;
      assert.ok(count >= wanted, `${suite}: ${count}, not ${wanted}`);
    }
  });

  it("are listed once, with a reason if they do not pass", () => {
    const names = LIST.map(({ name }) => name);
    assert.deepEqual(
      names.filter((name, i) => names.indexOf(name) !== i),
      [],
    );
    assert.deepEqual(
      LIST.filter(({ result, reason }) => result !== "pass" && reason === ""),
      [],
    );
  });

  it("come to what the list says", async function () {
    if (spawnSync("smbtorture", ["--version"]).status !== 0) {
      console.log("      SKIPPED: smbtorture is not installed (Debian: apt-get install samba-testsuite)");
      return this.skip();
    }
    this.timeout(3.5 * WITHIN_MS);
    const directory = mkdtempSync(join(tmpdir(), "holdfast-smb-"));
    const config = sambaConfig(directory);
    const expected = chosen();
    assert.notEqual(expected.length, 0, `TORTURE=${CHOICE} matches no test`);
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
      for (const { name } of unexpected()) noteRepeat(`${name}: ${came.get(name) ?? "did not end"}`);
      await run(unexpected().map(alone), lanes);
    }
    rmSync(directory, { recursive: true });
    const different = unexpected().map(
      ({ name, result }) => `${name}: ${came.get(name) ?? "did not end"}, not ${result}`,
    );
    assert.deepEqual(different, []);
    const passed = expected.filter(({ result }) => result === "pass").length;
    console.log(`      ${passed} smb2.* tests passed in this run; ${PASSING.length} are listed as passing`);
  });
});
