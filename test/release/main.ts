/** `make release VERSION=X.Y.Z [MINUTES=n] [AGAIN=figures|fixtures]`: see "Making a release" in CONTRIBUTING.md. */
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { hasUncommittedChanges } from "../../bench/report.js";
import { build, version } from "../../src/runtime/version.js";
import { root } from "../runner/job.js";
import { jobsOf, plan, soakingFiles, testFiles } from "../runner/plan.js";
import { isRoot } from "../service-user.js";
import { Progress } from "./progress.js";
import { type Command, FIXTURES, linesLeft, release, repeat } from "./steps.js";
import { objection } from "./time.js";

/** Variables of the caller's shell or of `make` that would narrow a step, or fix its seeds. */
const NOT_INHERITED = ["MAKEFLAGS", "ONLY", "MINUTES", "SEED", "SEEDS", "WORLD", "RUNS"];

function reject(why: string): never {
  console.error(why);
  process.exit(2);
}

function succeeds([program, ...args]: Command): boolean {
  console.log(`\n$ ${[program, ...args].join(" ")}`);
  const inherited = Object.entries(process.env).filter(([name]) => !NOT_INHERITED.includes(name));
  const env = { ...Object.fromEntries(inherited), CI: "true" };
  const { status, error } = spawnSync(program, args, { stdio: "inherit", env });
  if (error) console.error(error.message);
  return status === 0;
}

const [wanted = "", again = "", minutes = ""] = process.argv.slice(2);
if (!/^\d+\.\d+\.\d+$/.test(wanted) || !["", "figures", FIXTURES].includes(again))
  reject("usage: make release VERSION=X.Y.Z [MINUTES=n] [AGAIN=figures|fixtures]");
if (minutes !== "" && !(Number(minutes) > 0))
  reject(`MINUTES=${minutes} is no positive number. Next: make release VERSION=${wanted} MINUTES=60`);
if (wanted !== version)
  reject(`package.json has version ${version}. Next: npm version ${wanted} --no-git-tag-version, and commit`);
if (/^## (.*)/m.exec(readFileSync("CHANGELOG.md", "utf8"))?.[1] !== wanted)
  reject(
    `CHANGELOG.md does not begin with the section "## ${wanted}". Next: write it, or choose a new version`,
  );
if (hasUncommittedChanges()) reject("The product has uncommitted changes. Next: commit them");
if (!isRoot) reject(`The labs need root. Next: sudo make release VERSION=${wanted}`);

const progress = new Progress(join(".release", `${wanted}.json`));
if (again !== "") repeat(again, progress);
const commit = execFileSync("git", ["rev-parse", "--short=8", "HEAD"], { encoding: "utf8" }).trim();
const files = testFiles(root);
const candidate = { build, commit, soak: jobsOf("soak", plan(files), soakingFiles(root, files)) };
const deadline = minutes === "" ? Infinity : Date.now() + Number(minutes) * 60_000;

console.log(linesLeft(candidate, progress).join("\n"));
const outcome = release(candidate, progress, succeeds, deadline);
console.log("");
const tooLong = objection(candidate.soak, progress);
if (tooLong !== null) console.error(tooLong);
if (outcome.is === "complete") {
  console.log(
    `Build ${build} has passed. The fixtures are of commit ${progress.attempts()[FIXTURES]?.input}.`,
  );
  console.log(`Next: commit ${progress.file}, and go on with "Making a release" in CONTRIBUTING.md`);
} else {
  const goOn = `go on with make release VERSION=${wanted}`;
  console.log(linesLeft(candidate, progress).join("\n"));
  console.error(
    outcome.is === "failed"
      ? `The step "${outcome.step}" has failed. Next: commit a fix and ${progress.file}, and ${goOn}`
      : `The step "${outcome.step}" does not fit into the time that is left. Next: commit ${progress.file}, and ${goOn}`,
  );
  process.exitCode = outcome.is === "failed" ? 1 : 3;
}
