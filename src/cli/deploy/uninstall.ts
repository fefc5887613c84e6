import { existsSync, lstatSync, mkdirSync, readdirSync, rmdirSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { GLUSTERD_SOCKET } from "../../fence/glusterd.js";
import { MONITORS_UNIT } from "../../fence/monitor-connections.js";
import { REMOUNT_UNIT } from "../../fence/mount-point.js";
import { isWithin } from "../../runtime/is-within.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { BACKUP_UNITS, ETC, UNITS } from "./bundle.js";
import { applyAll, type Change, isActive, isEnabled, systemctl } from "./changes.js";
import { Checksums } from "./checksums.js";
import { glusterdDropIn } from "./fence-setup.js";
import {
  CHECKSUMS,
  contentOf,
  GLUSTERD_DROP_IN,
  installedPaths,
  isDropIn,
  isFromBundle,
  KEEPALIVED,
  KEEPALIVED_UNIT,
  unitFile,
} from "./installed-files.js";
import { NFS_UNIT, NFT } from "./nfs-rule.js";
import { attempt, run, unfit } from "./this-host.js";
import { isOurKeepalived, originalKeepalived, restoreKeepalived } from "./uninstall-keepalived.js";
import { dataNotes } from "./uninstall-notes.js";

const [NODE_UNIT, WATCHDOG_UNIT] = UNITS;
const NFS_TABLE = ["table", "inet", "holdfast"];
const AGAIN = "fix that, and run holdfast uninstall again";

/** `holdfast uninstall`. It removes single files and empty directories, so it cannot reach data, wherever that is. */
export async function uninstall(context: CliContext, dryRun: boolean): Promise<number> {
  if (process.getuid?.() !== 0) throw unfit("uninstall needs root", "run it with sudo");
  // These go last, so that a run that was interrupted can be repeated.
  if (!existsSync(CHECKSUMS) && !UNITS.map(unitFile).some(isFromBundle)) {
    context.out("This host has no installation by holdfast install: nothing to change");
    return EXIT.ok;
  }
  if (!existsSync("/run/systemd/system"))
    throw unfit("systemd does not run, so the units cannot be stopped", "boot this host, and run it again");
  const { kept, next } = dataNotes();
  const hasKeepalived = isOurKeepalived();
  const original = hasKeepalived ? originalKeepalived() : undefined;
  const files = fileRemovals(hasKeepalived, original);
  const changes = [
    // Its service stops with the node.
    ...stop(BACKUP_UNITS[0]),
    // The node hands its sessions over, and the watchdog tells keepalived of its exit.
    ...stop(NODE_UNIT),
    ...(hasKeepalived ? stop(KEEPALIVED_UNIT, true) : []),
    ...stop(WATCHDOG_UNIT),
    ...stop(MONITORS_UNIT),
    ...stop(REMOUNT_UNIT),
    // NFS clients need the rule until the virtual IP has moved.
    ...stop(NFS_UNIT),
    ...deleteNfsTable(),
    ...closeGlusterdSocket(),
    ...files.changes,
  ];
  await applyAll(context, changes, dryRun, AGAIN);
  kept.push(...files.kept);
  if (!hasKeepalived && /^\s*vrrp_instance\s+holdfast\s/m.test(String(contentOf(KEEPALIVED))))
    next.push(
      `keepalived is not Holdfast's alone. Remove vrrp_instance holdfast from ${KEEPALIVED}, then: systemctl reload keepalived`,
    );
  if (original !== undefined)
    next.push("To run keepalived with its earlier configuration: systemctl enable --now keepalived");
  context.out([dryRun ? "It would keep:" : "Kept:", ...kept.map((line) => `  ${line}`)].join("\n"));
  context.out(dryRun ? "Nothing was changed." : ["The node is uninstalled.", ...next].join("\n"));
  return EXIT.ok;
}

/** Also stops a unit that is not active: it may be waiting for its restart. */
function stop(unit: string, isInstalled = existsSync(unitFile(unit))): Change[] {
  if (!isInstalled && !isActive(unit)) return [];
  const apply = () => {
    run(["systemctl", "stop", unit]);
    // A failed unit would stay in systemd's list. This fails for one that systemd has unloaded.
    attempt(["systemctl", "reset-failed", unit]);
  };
  return [
    ...(isEnabled(unit) ? [systemctl("disable", unit)] : []),
    { text: `systemctl stop ${unit}`, apply },
  ];
}

/** The unit deletes it only if it was active. */
function deleteNfsTable(): Change[] {
  const isLoaded = () => attempt([NFT, "list", ...NFS_TABLE]).ok;
  if (!existsSync(unitFile(NFS_UNIT)) || !isLoaded()) return [];
  const apply = () => void (isLoaded() && run([NFT, "delete", ...NFS_TABLE]));
  return [{ text: `nft delete ${NFS_TABLE.join(" ")}`, apply }];
}

/** The group to which the drop-in opens the socket; NaN without one. */
const glusterdGroup = () => Number(/chgrp (\d+) /.exec(String(contentOf(GLUSTERD_DROP_IN)))?.[1]);

function closeGlusterdSocket(): Change[] {
  if (statSync(GLUSTERD_SOCKET, { throwIfNoEntry: false })?.gid !== glusterdGroup()) return [];
  const apply = () => {
    run(["chmod", "g-w", GLUSTERD_SOCKET]);
    run(["chgrp", "0", GLUSTERD_SOCKET]);
  };
  return [{ text: `give ${GLUSTERD_SOCKET} back to root`, apply }];
}

/** Only a file that is known to be as `install` wrote it is deleted. Any other is moved, as is each FILE.old. */
function fileRemovals(hasKeepalived: boolean, original: string | undefined) {
  const checksums = new Checksums(CHECKSUMS);
  const saved = unusedDirectory();
  const paths = installedPaths(checksums)
    .filter((path) => hasKeepalived || path !== KEEPALIVED)
    .flatMap((path) => [`${path}.old`, path])
    .filter((path) => path !== original && existsSync(path));
  const originOf = (path: string) => {
    const content = contentOf(path) ?? "";
    if (path !== GLUSTERD_DROP_IN) return checksums.originOf(path, content);
    return String(content) === glusterdDropIn(glusterdGroup()).content ? "written" : "edited";
  };
  const removal = (path: string): Change => {
    const origin = originOf(path);
    if (origin === "written") return remove(path);
    const apply = () => {
      // Keys are among them.
      mkdirSync(dirname(join(saved, path)), { recursive: true, mode: 0o700 });
      run(["mv", "--no-target-directory", path, join(saved, path)]);
    };
    return {
      text: `move ${path} to ${saved}: ${origin === "edited" ? "it was edited by hand" : "it has no checksum"}`,
      apply,
    };
  };
  const gone = [...paths, CHECKSUMS];
  const directories = emptiedBy(gone);
  const isLeft = (path: string) => !gone.includes(path) && !directories.includes(path);
  const changes = [
    ...paths.flatMap((path) => [
      removal(path),
      ...(path === KEEPALIVED && original !== undefined ? [restoreKeepalived(original)] : []),
    ]),
    systemctl("daemon-reload"),
    ...(existsSync(CHECKSUMS) ? [remove(CHECKSUMS)] : []),
    ...directories.map((path) => ({ text: `remove directory ${path}`, apply: () => rmdirSync(path) })),
  ];
  // systemctl disable removes the links in NAME.wants.
  const ownUnits = entriesOf(unitFile("")).filter((path) => /\/holdfast[^/]*(?<!\.wants)$/.test(path));
  const left = [...entriesOf(ETC), ...ownUnits].filter(isLeft);
  const kept = [
    ...(paths.some((path) => originOf(path) !== "written")
      ? [`files that may have been edited by hand, in ${saved}`]
      : []),
    ...left.map((path) => `${path}, which install did not write`),
    ...(!hasKeepalived && existsSync(KEEPALIVED) ? [`keepalived, and ${KEEPALIVED}`] : []),
  ];
  return { changes, kept };
}

const remove = (path: string): Change => ({ text: `remove ${path}`, apply: () => rmSync(path) });

const entriesOf = (directory: string) =>
  existsSync(directory) ? readdirSync(directory).map((name) => join(directory, name)) : [];

function unusedDirectory(): string {
  for (let n = 1; ; n++) if (!existsSync(`${ETC}.saved-${n}`)) return `${ETC}.saved-${n}`;
}

/** The directories that `install` made and that hold only these files, the deepest first. */
function emptiedBy(files: readonly string[]): string[] {
  const above = (path: string): string[] => {
    const parent = dirname(path);
    return isWithin(ETC, parent) || isDropIn(path) ? [parent, ...above(parent)] : [];
  };
  const emptied: string[] = [];
  for (const directory of [...new Set(files.flatMap(above))].toSorted((a, b) => b.length - a.length))
    if (
      lstatSync(directory, { throwIfNoEntry: false })?.isDirectory() &&
      entriesOf(directory).every((path) => files.includes(path) || emptied.includes(path))
    )
      emptied.push(directory);
  return emptied;
}
