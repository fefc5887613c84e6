/** Installs the root unit through which a node mounts its storage again. */
import { existsSync, readFileSync } from "node:fs";
import { MOUNT_POINT_FILE, REMOUNT_UNIT, STORAGE_TYPE } from "../../fence/mount-point.js";
import { checkConfig, type NodeConfig } from "../../node/config.js";
import { checkRemount, wantsRemounts } from "../../node/configured-fence.js";
import { readYamlFile } from "../../node/yaml-file.js";
import { packagePath } from "../../runtime/package-path.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { inOurWords } from "../node-config.js";
import { ETC, REMOUNT_UNITS, UNITS } from "./bundle.js";
import { type Account, applyAll, type Change, service, systemctl } from "./changes.js";
import { CONFIG, contentOf, fileChanges, type InstalledFile, unitFile } from "./installed-files.js";
import { mountOrderFiles, storageMountOf, storageMountsOf } from "./mount-order.js";
import { lineOf, template } from "./template.js";
import { attempt, unfit } from "./this-host.js";
import { turnOff, unitFor } from "./units.js";

/** The units, their script, and the file that lists the mount points, first that of the directory `storage`. */
export function remountFiles(config: NodeConfig, storage: string, account: Account): InstalledFile[] {
  if (!wantsRemounts(config)) return [];
  const others = storageMountsOf(config).filter(({ fstype }) => STORAGE_TYPE.test(fstype));
  const points = new Set([mountPointOf(storage), ...others.map(({ target }) => target)]);
  const files = [
    ...REMOUNT_UNITS.map((unit) => ({ path: unitFile(unit), content: unitFor(template(unit), account) })),
    // Root runs a copy, since the program's own files may belong to another user.
    { path: `${ETC}/remount.sh`, content: readFileSync(packagePath("deploy/remount.sh")) },
    { path: MOUNT_POINT_FILE, content: [...points].map((point) => `${point}\n`).join("") },
  ];
  return files.map((file) => ({ ...file, mode: 0o644, isShown: true }));
}

export function remountService(config: NodeConfig, writes: (path: string) => boolean): Change[] {
  return wantsRemounts(config)
    ? service(REMOUNT_UNIT, writes(unitFile(REMOUNT_UNIT)))
    : turnOff(REMOUNT_UNIT);
}

/** `holdfast install --remount-unit`, for a host that has no bundle at hand, as during an upgrade. */
export async function installRemountUnit(
  context: CliContext,
  { dryRun = false, overwrite = false },
): Promise<number> {
  if (process.getuid?.() !== 0) throw unfit("install needs root", "run it with sudo");
  const name = lineOf(String(contentOf(unitFile(UNITS[0]))), "User=");
  if (name === undefined || !existsSync(CONFIG))
    throw unfit("this host has no installed node", "holdfast install BUNDLE");
  const config = await inOurWords(async () => checkConfig(readYamlFile(CONFIG, "correct it"), ETC));
  const idOf = (flag: string) => Number(attempt(["id", flag, name]).stdout);
  const storage = config.shareRoots?.[0] ?? config.shares[0]?.path ?? "/";
  const account = { name, uid: idOf("-u"), gid: idOf("-g") };
  const files = fileChanges([...remountFiles(config, storage, account), ...mountOrderFiles(config)]);
  for (const line of files.differences) context.out(line);
  if (files.refusal !== undefined && !overwrite && !dryRun) throw files.refusal;
  const reload = files.changes.length > 0 ? [systemctl("daemon-reload")] : [];
  const changes = [...files.changes, ...reload, ...remountService(config, files.writes)];
  process.umask(0o022);
  await applyAll(context, changes, dryRun, "fix that, and run it again");
  if (changes.length === 0) context.out(`${config.name}: nothing to change`);
  if (!dryRun) await warnOfRemounts(context, config);
  return EXIT.ok;
}

export async function warnOfRemounts(context: CliContext, config: NodeConfig): Promise<void> {
  for (const { result, text } of await checkRemount(config))
    if (result === "warn") context.say(`warning: remount: ${text}`);
}

/** A path whose storage is away at present is taken for the mount point itself. */
const mountPointOf = (path: string): string => storageMountOf(path)?.target ?? path;
