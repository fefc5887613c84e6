/** `make survey-bugs`, `make survey-seeds` and `make survey-figures`: see "Surveys" in CONTRIBUTING.md. */
import { build } from "../../src/runtime/version.js";
import { commitFor, succeeds } from "./checkout.js";
import { Progress } from "./progress.js";
import { survey, SURVEYS_FILE } from "./surveys.js";

const [name = ""] = process.argv.slice(2);
const commit = commitFor(`make survey-${name}`);
const passed = survey(name, { build, commit }, new Progress(SURVEYS_FILE), succeeds);
console.log(
  `\nThe survey has ${passed ? "passed" : "failed"} at commit ${commit}. Next: commit ${SURVEYS_FILE}`,
);
process.exitCode = passed ? 0 : 1;
