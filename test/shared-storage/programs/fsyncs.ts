import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../lab/lab.js";
import type { LabNode } from "../../lab/node.js";
import { WITHIN_MS } from "../../lab/processes.js";
import { until } from "../../until.js";

/**
 * Traces a node's fsyncs while `work` runs. `syncsOf` counts those of a file that have succeeded: strace records each before the
 * thread goes on, so one that a response has waited for is counted when that arrives.
 */
export async function withFsyncs(
  lab: Lab,
  node: LabNode,
  work: (syncsOf: (name: string) => number) => Promise<void>,
): Promise<void> {
  const trace = join(lab.directory, "fsyncs");
  const calls = ["--trace=fsync,fdatasync", "--status=successful"];
  const strace = spawn("strace", ["-f", "-y", ...calls, "-o", trace, "-p", String(node.process?.pid)]);
  const ended = once(strace, "close");
  let said = "";
  strace.stderr.on("data", (text) => (said += String(text)));
  try {
    await until(
      "strace has attached",
      WITHIN_MS,
      () => said.includes("attached") || Promise.reject(new Error(said)),
    );
    await work((name) => readFileSync(trace, "utf8").split(`/${name.replaceAll("\\", "/")}>`).length - 1);
  } finally {
    strace.kill();
    await ended;
  }
}
