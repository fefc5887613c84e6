/** The timer by which each host saves a snapshot of the cluster's state every hour. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { BACKUP_RESULT } from "../../node/backup-result.js";
import type { NodeConfig } from "../../node/config.js";
import { BACKUP_UNITS, DATA } from "./bundle.js";
import { type Account, type Change, put, service } from "./changes.js";
import { PROGRAM } from "./install-checks.js";
import { type InstalledFile, unitFile } from "./installed-files.js";
import { type Site, SNAPSHOTS_KEPT } from "./plan.js";
import { template, unitWord, withLine } from "./template.js";
import { turnOff, unitFor } from "./units.js";

const [TIMER, SERVICE] = BACKUP_UNITS;

/** The service asks the host's own node, so it stays the same when members come or go. */
export function backupFiles(config: NodeConfig, site: Site, account: Account): InstalledFile[] {
  const { snapshotsKept = SNAPSHOTS_KEPT } = site;
  if (snapshotsKept === 0) return [];
  const unit = withLine(
    unitFor(template(SERVICE), account),
    "Environment=HOLDFAST_ENDPOINTS=",
    config.advertise.grpc,
  )
    .replaceAll("/usr/bin/holdfast", () =>
      [process.execPath, join(PROGRAM, "bin", "holdfast.js")].map(unitWord).join(" "),
    )
    .replace(/--keep \d+/, `--keep ${snapshotsKept}`)
    .replace(`${DATA}/${BACKUP_RESULT}`, () => unitWord(join(config.data, BACKUP_RESULT)));
  return [
    { path: unitFile(SERVICE), content: unit },
    { path: unitFile(TIMER), content: template(TIMER) },
  ].map((file) => ({ ...file, mode: 0o644, isShown: true }));
}

export function backupTimer(
  config: NodeConfig,
  site: Site,
  account: Account,
  writes: (path: string) => boolean,
): Change[] {
  const result = join(config.data, BACKUP_RESULT);
  if (site.snapshotsKept !== 0) {
    // A service that systemd cannot start writes no result. By this one's age, even the first backup becomes overdue.
    const begin = { text: `write ${result}`, apply: () => put(result, "", 0o644, account) };
    return [...(existsSync(result) ? [] : [begin]), ...service(TIMER, writes(unitFile(TIMER)))];
  }
  // The node would report the backup as overdue.
  const forget = { text: `remove ${result}`, apply: () => rmSync(result) };
  return [...turnOff(TIMER), ...(existsSync(result) ? [forget] : [])];
}
