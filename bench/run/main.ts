/**
 * `make bench-run`: what a client of an app under `holdfast run` notices of failures, and what the command costs. It needs nginx and
 * h2load. Environment: ROUNDS (5), ONLY (pauses, rates).
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startHoldfast } from "../holdfast-cluster.js";
import { publish } from "../markdown.js";
import { runPauses } from "./pauses.js";
import { runRates } from "./rates.js";

const { ROUNDS, ONLY } = process.env;
const PARTS = [
  { name: "pauses", measure: runPauses },
  { name: "rates", measure: runRates },
].filter(({ name }) => !ONLY || ONLY.split(",").includes(name));
assert.ok(PARTS.length > 0, "ONLY names pauses, rates or both");

const directory = mkdtempSync(join(tmpdir(), "holdfast-run-bench-"));
try {
  const cluster = await startHoldfast(join(directory, "cluster"), null);
  try {
    for (const { name, measure } of PARTS)
      publish(`run-${name}`, await measure(cluster.addresses.join(), Number(ROUNDS || 5)));
  } finally {
    await cluster.stop();
  }
} finally {
  rmSync(directory, { recursive: true, force: true });
}
