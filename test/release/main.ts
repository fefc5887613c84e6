/** `make release VERSION=X.Y.Z [MINUTES=n] [AGAIN=fixtures]`: see "Making a release" in CONTRIBUTING.md. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { build, version } from "../../src/runtime/version.js";
import { root } from "../runner/job.js";
import { filesWithScenarios, plan, testFiles } from "../runner/plan.js";
import { LATEST_RELEASE } from "../upgrade/release-program.js";
import { changedSince, commitFor, reject, succeeds } from "./checkout.js";
import { releaseJobs } from "./jobs.js";
import { Progress } from "./progress.js";
import { FIXTURES, linesLeft, objection, release, repeat } from "./steps.js";
import { surveyLines, SURVEYS_FILE } from "./surveys.js";
import { CALL_MINUTES } from "./time.js";

const [wanted = "", again = "", minutes = ""] = process.argv.slice(2);
if (!/^\d+\.\d+\.\d+$/.test(wanted) || !["", FIXTURES].includes(again))
  reject("usage: make release VERSION=X.Y.Z [MINUTES=n] [AGAIN=fixtures]");
if (minutes !== "" && !(Number(minutes) > 0))
  reject(`MINUTES=${minutes} is no positive number. Next: make release VERSION=${wanted} MINUTES=60`);
if (wanted !== version)
  reject(`package.json has version ${version}. Next: npm version ${wanted} --no-git-tag-version, and commit`);
if (/^## (.*)/m.exec(readFileSync("CHANGELOG.md", "utf8"))?.[1] !== wanted)
  reject(
    `CHANGELOG.md does not begin with the section "## ${wanted}". Next: write it, or choose a new version`,
  );
const commit = commitFor(`make release VERSION=${wanted}`);

const progress = new Progress(join(".release", `${wanted}.json`));
if (again !== "") repeat(again, progress);
const files = testFiles(root);
const jobs = releaseJobs(plan(files), filesWithScenarios(root, files), changedSince(LATEST_RELEASE));
const candidate = { build, commit, jobs };
const deadline = Date.now() + Number(minutes || CALL_MINUTES) * 60_000;

console.log(linesLeft(candidate, progress).join("\n"));
const outcome = release(candidate, progress, succeeds, deadline);
console.log("");
const tooLong = objection(candidate, progress);
if (tooLong !== null) console.error(tooLong);
if (outcome.is === "complete") {
  console.log(
    `Build ${build} has passed. The fixtures are of commit ${progress.attempts()[FIXTURES]?.input}.`,
  );
  console.log(surveyLines(build, new Progress(SURVEYS_FILE)).join("\n"));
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
