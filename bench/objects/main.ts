/** The second half of `make bench-keys`. It needs redis-server. Environment: ROUNDS (5), ONLY (object-rates, object-sizes), SCALE (1). */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startHoldfast } from "../holdfast-cluster.js";
import { publish } from "../markdown.js";
import { objectRates } from "./rates.js";
import { objectSizes } from "./sizes.js";

const { ROUNDS, ONLY } = process.env;

for (const [name, measure] of Object.entries({ "object-rates": objectRates, "object-sizes": objectSizes })) {
  if (ONLY && !ONLY.split(",").includes(name)) continue;
  const directory = mkdtempSync(join(tmpdir(), "holdfast-objects-"));
  const cluster = await startHoldfast(join(directory, "cluster"), null);
  try {
    publish(name, await measure(directory, cluster.addresses, Number(ROUNDS || 5)));
  } finally {
    await cluster.stop();
    rmSync(directory, { recursive: true, force: true });
  }
}
