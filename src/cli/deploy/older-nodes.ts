/** A node of this release takes no part beside one that is too old, so a rolling upgrade from there must not begin. */
import type { StatusRow } from "../../admin/status.js";
import { isServable, OLDEST_RELEASE, UPGRADE_WAYS } from "../../wire/oldest-version.js";
import { unfit } from "./this-host.js";

/** Compares the releases of two builds, as `localeCompare` does. */
export function compareReleases(a: string, b: string): number {
  const releaseOf = (build: string) => build.replace(/[-+].*/, "");
  return releaseOf(a).localeCompare(releaseOf(b), "en", { numeric: true });
}

/** Throws if one of these nodes runs a release that is too old. One that has not told its `level` is judged by its build, if any. */
export function rejectOlderNodes(nodes: readonly Pick<StatusRow, "node" | "build" | "level">[]): void {
  const older = nodes.filter(({ build, level }) =>
    level === null ? build !== "" && compareReleases(build, OLDEST_RELEASE) < 0 : !isServable({ level }),
  );
  if (older.length === 0) return;
  const named = older.map(({ node, build }) => `${node} runs ${build}`).join(", ");
  throw unfit(
    `a rolling upgrade starts from release ${OLDEST_RELEASE}, and ${named}`,
    `${UPGRADE_WAYS}, as in docs/operating/upgrades.md`,
  );
}
