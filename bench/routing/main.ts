/**
 * `make bench-routing`: what a client of a server on `route` notices of failures, and what routing costs. It needs nginx and
 * h2load. Environment: ROUNDS (3 for pauses, 7 for rates), ONLY (pauses, rates).
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startHoldfast } from "../holdfast-cluster.js";
import { publish } from "../markdown.js";
import { routePauses } from "./pauses.js";
import { routeRates } from "./rates.js";

const { ROUNDS, ONLY } = process.env;
const PARTS = [
  { name: "pauses", measure: routePauses, rounds: 3 },
  { name: "rates", measure: routeRates, rounds: 7 },
].filter(({ name }) => !ONLY || ONLY.split(",").includes(name));
assert.ok(PARTS.length > 0, "ONLY names pauses, rates or both");

const directory = mkdtempSync(join(tmpdir(), "holdfast-routing-"));
try {
  const cluster = await startHoldfast(join(directory, "cluster"), null);
  try {
    for (const { name, measure, rounds } of PARTS)
      publish(`route-${name}`, await measure(directory, cluster.addresses.join(), Number(ROUNDS || rounds)));
  } finally {
    await cluster.stop();
  }
} finally {
  rmSync(directory, { recursive: true, force: true });
}
