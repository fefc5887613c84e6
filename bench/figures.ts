/**
 * `make figures`: runs every benchmark that the manual has a table of, one at a time on an idle machine, and writes the tables there.
 * Each names its build, its machine and the time of the reference job.
 * ONLY=section,... runs only the benchmarks of those sections.
 */
import { spawnSync } from "node:child_process";
import { cpus } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { type Benchmark, BENCHMARKS } from "./benchmarks.js";
import { PAGES, readSections, writeSection } from "./markdown.js";
import { referenceText } from "./reference-job.js";
import { hasUncommittedChanges, machine, machineText } from "./report.js";

const NOT_MEASURED = "Not measured.";
/** Of all cores, over `IDLE_OVER_MS`. */
const BUSY_SHARE_MAX = 0.05;
const IDLE_OVER_MS = 1_000;
const IDLE_WITHIN_MS = 60_000;

function refuse(why: string): never {
  console.error(why);
  process.exit(2);
}

async function untilIdle(): Promise<void> {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0) / cpus().length;
  spawnSync("sync");
  for (let waitedMs = 0; waitedMs < IDLE_WITHIN_MS; waitedMs += IDLE_OVER_MS) {
    const before = idleMs();
    await sleep(IDLE_OVER_MS);
    if (idleMs() - before >= (1 - BUSY_SHARE_MAX) * IDLE_OVER_MS) return;
  }
  refuse("The machine is not idle. Stop what else runs, and run make figures again.");
}

async function measure({ sections, command, settings }: Benchmark): Promise<void> {
  await untilIdle();
  const origin = `${machineText(machine())} ${await referenceText()}`;
  for (const section of sections) writeSection(section, NOT_MEASURED);
  const [file = "", ...args] = command.split(" ");
  const began = performance.now();
  // What `make` passes on from its command line must not change a benchmark's size.
  const { PATH, HOME, TMPDIR } = process.env;
  spawnSync(process.execPath, [fileURLToPath(new URL(file, import.meta.url)), ...args], {
    stdio: "inherit",
    env: { PATH, HOME, TMPDIR, ...settings, HOLDFAST_FIGURES: origin },
  });
  console.log(`== ${sections.join(", ")}: ${Math.round((performance.now() - began) / 1_000)} s`);
}

const all = BENCHMARKS.flatMap(({ sections }) => sections);
const asked = process.env["ONLY"] ? process.env["ONLY"].split(",") : all;
for (const section of asked)
  if (!all.includes(section)) refuse(`ONLY=${section}: choose among ${all.join(", ")}`);
if (process.getuid?.() !== 0) refuse("The labs need root. Run sudo make figures.");
if (hasUncommittedChanges())
  refuse("The product has uncommitted changes. Commit them: the figures name their build.");

for (const benchmark of BENCHMARKS)
  if (benchmark.sections.some((section) => asked.includes(section))) await measure(benchmark);
spawnSync(process.execPath, ["scripts/wrap-prose.mjs", ...PAGES], { stdio: "inherit" });

const missing = asked.filter((section) => readSections().get(section) === NOT_MEASURED);
if (missing.length > 0) {
  console.error(
    `Some tables are not measured. See why above, and run: make figures ONLY=${missing.join(",")}`,
  );
  process.exitCode = 1;
}
