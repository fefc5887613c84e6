/**
 * `make bench-load`: whether one client slows the others, and whether costs grow faster than their jobs. Each part runs at a tenth of
 * its size and at its full size, each time on a new cluster. Environment: ONLY (names of parts), SCALE (one run, of this part of the
 * full size), PROFILE (a directory for the nodes' CPU profiles).
 */
import assert from "node:assert/strict";
import { publish, table } from "../markdown.js";
import { death, flood, memory, restart } from "./floods.js";
import { pages, reads } from "./many-keys.js";
import { deadOwner, idleSessions, outage } from "./waiting.js";

/** Measures at this part of the full size, and returns a cell for each of its rows. */
export type Part = (size: number) => Promise<Record<string, string>>;

const PARTS: Record<string, Part> = {
  large: flood("1,000 keys that store 64 KiB", "large", 1_000),
  servers: flood("8 such servers", "large", 1_000, 8),
  small: flood("10,000 keys that store 100 bytes", "small", 10_000),
  claims: flood("10,000 claims in flight", "claims", 10_000),
  locks: flood("10,000 locks that are taken and released", "locks", 10_000),
  lists: flood("1,000 listings of 1,000 keys", "lists", 1_000),
  death,
  restart,
  outage,
  "dead-owner": deadOwner,
  sessions: idleSessions,
  pages,
  reads,
  memory,
};

const { ONLY, SCALE } = process.env;
const sizes = SCALE ? [Number(SCALE)] : [0.1, 1];
assert.ok(
  sizes.every((size) => size > 0),
  `SCALE=${SCALE}: give a number above zero`,
);
const parts = (ONLY ? ONLY.split(",") : Object.keys(PARTS)).map(
  (name) => PARTS[name] ?? assert.fail(`ONLY=${name}: choose among ${Object.keys(PARTS).join(", ")}`),
);
const rows = new Map<string, string[]>();
for (const part of parts)
  for (const size of sizes)
    for (const [label, cell] of Object.entries(await part(size))) {
      rows.set(label, [...(rows.get(label) ?? [label]), cell]);
      console.error(`${label}, at ${size} of its size: ${cell}`);
    }
publish("load", [
  table(["load", ...(SCALE ? [`${SCALE} of it`] : ["a tenth of it", "all of it"])], [...rows.values()]),
]);
