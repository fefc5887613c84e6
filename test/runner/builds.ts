/** What several jobs of a run need is built by the first of them. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const BUILDS = "HOLDFAST_TEST_BUILDS";

/** The directory for such builds. It lasts as long as the first process that asks, whose children get the same one. */
export function shareBuilds(): string {
  const inherited = process.env[BUILDS];
  if (inherited !== undefined) return inherited;
  const directory = mkdtempSync(join(tmpdir(), "holdfast-builds-"));
  process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
  return (process.env[BUILDS] = directory);
}
