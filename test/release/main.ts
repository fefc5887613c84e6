/** `make release VERSION=X.Y.Z [AGAIN=figures|fixtures]`: see "Making a release" in CONTRIBUTING.md. */
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { hasUncommittedChanges } from "../../bench/report.js";
import { build, version } from "../../src/runtime/version.js";
import { isRoot } from "../service-user.js";
import { Progress } from "./progress.js";
import { type Command, FIXTURES, release, repeat } from "./steps.js";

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

const [wanted = "", again = ""] = process.argv.slice(2);
if (!/^\d+\.\d+\.\d+$/.test(wanted) || !["", "figures", FIXTURES].includes(again))
  reject("usage: make release VERSION=X.Y.Z [AGAIN=figures|fixtures]");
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
const failed = release({ build, commit }, progress, succeeds);
if (failed === null) {
  console.log(
    `\nBuild ${build} has passed. The fixtures are of commit ${progress.attempts()[FIXTURES]?.input}.`,
  );
  console.log(`${progress.file} has the build of each step. Next: "Making a release" in CONTRIBUTING.md`);
} else {
  console.error(
    `\nThe step "${failed}" has failed. Next: commit a fix, and go on with make release VERSION=${wanted}`,
  );
  process.exitCode = 1;
}
