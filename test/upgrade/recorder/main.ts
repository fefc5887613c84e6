/** `make record RELEASE=commit`: builds that commit, and keeps what it writes in test/data/releases. */
import { mkdirSync } from "node:fs";
import { recordingOf } from "../recorded.js";
import { releaseProgram } from "../release-program.js";
import { recordFiles } from "./files.js";
import { recordLogs } from "./logs.js";

const [commit, only] = process.argv.slice(2);
if (!commit || !/^[0-9a-f]{7,40}$/.test(commit)) {
  console.error("usage: make record RELEASE=commit [ONLY=files|logs]");
  process.exit(2);
}
const program = releaseProgram(commit, { withTests: true });
mkdirSync(recordingOf(commit).directory, { recursive: true });
// In this order: block coverage is measured only for modules that are loaded after it has begun.
if (only !== "files") await recordLogs(commit, program);
if (only !== "logs") await recordFiles(commit, program);
process.exit(0);
