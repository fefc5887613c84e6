import { readdirSync, readFileSync } from "node:fs";
import { KEEPALIVED, VRRP_RULES } from "../../node/virtual-ips/wake-up-guard.js";
import { HOST_CONTEXT } from "../context-file.js";
import { BACKUP_UNITS, ETC, FENCE_KEYRING, MONITORS_UNITS, REMOUNT_UNITS, TLS, UNITS } from "./bundle.js";
import { type Change, file, type WantedFile } from "./changes.js";
import { Checksums } from "./checksums.js";
import { difference } from "./difference.js";
import { NFS_RULE, NFS_UNIT } from "./nfs-rule.js";
import { WRITTEN_BY_INIT } from "./template.js";
import { unfit } from "./this-host.js";

export const unitFile = (unit: string): string => `/etc/systemd/system/${unit}`;
/** What `install` adds to a unit that is not Holdfast's. */
export const dropInFile = (unit: string): string => unitFile(`${unit}.d/holdfast.conf`);
export const isDropIn = (path: string): boolean => /^\/etc\/systemd\/system\/[^/]+\.d\/[^/]+$/.test(path);
export const CONFIG = `${ETC}/node.yaml`;
export const RULE = `${ETC}/${NFS_RULE}`;
export { KEEPALIVED, VRRP_RULES };
export const WRITTEN_BY_INSTALL = "# Written by holdfast install.\n";
export const CHECKSUMS = `${ETC}/checksums`;
export const KEEPALIVED_UNIT = "keepalived.service";
export const GLUSTERD_DROP_IN = unitFile("glusterd.service.d/holdfast-socket.conf");

/**
 * All files that `install` may have written on this host, the units last. The checksums name those of the bundle. The others are
 * the fence's, and those of an installation that has no checksums.
 */
export function installedPaths(checksums: Checksums): string[] {
  const units = [NFS_UNIT, ...BACKUP_UNITS, ...MONITORS_UNITS, ...REMOUNT_UNITS, ...UNITS].map(unitFile);
  const inEtc = [...Object.values(TLS), FENCE_KEYRING].map((name) => `${ETC}/${name}`);
  const dropIns = readdirSync(unitFile(""), { withFileTypes: true })
    .flatMap((entry) =>
      entry.isDirectory() && entry.name.endsWith(".d") ? dropInFile(entry.name.slice(0, -2)) : [],
    )
    .filter((path) => contentOf(path)?.includes(WRITTEN_BY_INSTALL));
  const named = [CONFIG, HOST_CONTEXT, RULE, VRRP_RULES, KEEPALIVED, GLUSTERD_DROP_IN];
  const others = [...checksums.names, ...inEtc, ...named, ...dropIns];
  return [...new Set(others.filter((path) => !units.includes(path))), ...units];
}

/** Undefined if there is no such file. */
export function contentOf(path: string): Buffer | undefined {
  try {
    return readFileSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw unfit(`${path} cannot be read: ${(error as Error).message}`, "move it away");
  }
}

/** Whether a unit or keepalived.conf came from a bundle, edited since or not. */
export const isFromBundle = (path: string): boolean => contentOf(path)?.includes(WRITTEN_BY_INIT) ?? false;

export interface InstalledFile extends WantedFile {
  /** Its difference may be shown. Never for keys. */
  readonly isShown?: boolean;
  /** The caller has decided that it may be replaced, even if an operator has edited it. */
  readonly isReplaceable?: boolean;
}

const WORDS = { written: "changes", edited: "was edited by hand", unknown: "is not as in the bundle" };

/** What must be written. A file that is still as `install` left it may be replaced; any other needs `--overwrite`. */
export function fileChanges(wanted: readonly InstalledFile[]) {
  const checksums = new Checksums(CHECKSUMS);
  const changes: Change[] = [];
  const written: string[] = [];
  const foreign: string[] = [];
  const differences: string[] = [];
  for (const each of wanted)
    for (const change of file(each)) {
      const { path, content, isShown, isReplaceable } = each;
      changes.push(change);
      written.push(path);
      if (change.replaces === undefined) continue;
      const origin = isReplaceable ? "written" : checksums.originOf(path, change.replaces);
      if (origin !== "written") foreign.push(path);
      if (isShown)
        differences.push(
          `${path} ${WORDS[origin]} (- here, + in the bundle):`,
          ...difference(String(change.replaces), String(content)),
        );
      else if (origin !== "written") differences.push(`${path} ${WORDS[origin]}; its content is not shown`);
    }
  if (changes.length > 0)
    changes.push({
      text: `write ${checksums.file}`,
      apply: () => checksums.save(wanted.map(({ path, content }) => [path, content])),
    });
  const rejection = unfit(
    `not as in the bundle, and not written by install: ${foreign.join(", ")}`,
    "add --overwrite, which keeps each file as FILE.old. To keep a setting, first put it below settings in cluster.yaml and run holdfast deploy",
  );
  return {
    changes,
    differences,
    written,
    refusal: foreign.length === 0 ? undefined : rejection,
    /** systemd has to read its units again. */
    writesUnits: written.some((path) => path.startsWith(unitFile(""))),
    writes: (...paths: string[]) => paths.some((path) => written.includes(path)),
  };
}
