/** `make record RELEASE=commit`: builds that commit, and keeps what it writes in test/data/releases. */
import { mkdirSync } from "node:fs";
import { HOST_FILES } from "../host-files.js";
import { expectedOf, recordingOf } from "../recorded.js";
import { releaseProgram } from "../release-program.js";
import { recordFiles } from "./files.js";
import { recordHost } from "./host.js";
import { recordLogs } from "./logs.js";

const [commit, only = ""] = process.argv.slice(2);
if (!commit || !/^[0-9a-f]{7,40}$/.test(commit) || !["", "files", "logs", "host"].includes(only)) {
  console.error("usage: make record RELEASE=commit [ONLY=files|logs|host]");
  process.exit(2);
}
const program = releaseProgram(commit, { withTests: only === "" || only === "logs" });
mkdirSync(recordingOf(commit).directory, { recursive: true });
// In this order: block coverage is measured only for modules that are loaded after it has begun.
if (only === "" || only === "logs") await recordLogs(commit, program);
if (only === "" || only === "files") await recordFiles(commit, program);
if (only === "host" || (only === "" && expectedOf(commit).version >= HOST_FILES))
  await recordHost(commit, program);
process.exit(0);
