// Mocha reporter for test/runner: prints failures in full and the slowest files and tests, and writes the counts to HOLDFAST_TEST_REPORT.
import { subscribe } from "node:diagnostics_channel";
import { writeFileSync } from "node:fs";
import { relative } from "node:path";
import mocha from "mocha";

const { Base } = mocha.reporters;
const SLOW_FILE_MS = 2_000;
const SLOW_TEST_MS = 30_000;
const SUMMARY_MAX = 400;
/** A failed test may leave a client behind, which would keep the process alive until the job's time limit. */
const EXIT_AFTER_FAILURE_MS = 2_000;
/** See `itInSoak` in test/soak.ts. */
const SOAK_ONLY = " (soak only)";

export default class CountingReporter extends Base {
  constructor(runner, options) {
    super(runner, options);
    const failed = [];
    const skipped = [];
    const repeated = [];
    // See test/repeated.ts.
    subscribe("holdfast.test.repeated", (why) =>
      repeated.push(`${runner.currentRunnable?.fullTitle()}: ${why.slice(0, SUMMARY_MAX)}`),
    );
    const msByFile = new Map();
    // Hooks count: most of what an integration test takes is the start of its cluster.
    let sinceMs = performance.now();
    const took = (file) => {
      const nowMs = performance.now();
      if (file) {
        const name = relative(process.cwd(), file);
        msByFile.set(name, (msByFile.get(name) ?? 0) + nowMs - sinceMs);
      }
      sinceMs = nowMs;
    };
    runner.on("suite", () => took());
    runner.on("test end", (test) => took(test.file));
    runner.on("pass", ({ title, duration }) => {
      if (duration > SLOW_TEST_MS) console.log(`   ${(duration / 1000).toFixed(0)} s: ${title}`);
    });
    runner.on("suite end", (suite) => took(suite.file));
    runner.on("pending", (test) => {
      const title = test.fullTitle();
      if (!title.endsWith(SOAK_ONLY)) skipped.push(title);
      else console.log(`SOAK ONLY ${title.slice(0, -SOAK_ONLY.length)}`);
    });
    runner.on("fail", (test, error) => {
      failed.push(`${test.fullTitle()}: ${summaryOf(error)}`);
      // At once: a process that hangs or dies later must not take it along.
      Base.list([test]);
    });
    runner.once("end", () => {
      const slowest = [...msByFile].filter(([, ms]) => ms > SLOW_FILE_MS).sort((a, b) => b[1] - a[1]);
      if (msByFile.size > 1)
        for (const [file, ms] of slowest) console.log(`   ${file}: ${(ms / 1000).toFixed(1)} s`);
      const report = { passes: this.stats.passes, failed, skipped, repeated };
      writeFileSync(process.env.HOLDFAST_TEST_REPORT, JSON.stringify(report));
      if (failed.length > 0) setTimeout(() => process.exit(1), EXIT_AFTER_FAILURE_MS).unref();
    });
  }
}

/** The first line of an assertion's own message says only that values differ, and the summary may be all that is kept of a run. */
function summaryOf(error) {
  const lines = String(error?.message ?? error)
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "");
  if (!error?.generatedMessage) return lines[0];
  const place = /^\s+at .*?([^/\s]+:\d+):\d+\)?$/m.exec(error.stack)?.[1];
  return `${lines.join(" ").slice(0, SUMMARY_MAX)} (${place})`;
}
