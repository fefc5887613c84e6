/** Where a share's files are on this host. */
import { closeSync, openSync, readFileSync, realpathSync, statSync } from "node:fs";
import { dirname, isAbsolute, join, relative, resolve } from "node:path";
import { isWithin } from "../../runtime/is-within.js";
import { O_PATH } from "../../vfs/posix-calls.js";
import { usageError } from "../usage-error.js";
import { quoted } from "../../wire/shell.js";
import { lookUp } from "./programs.js";
import { hasModule, optionOf, type Parameters, textOf, Untranslatable } from "./smb-conf.js";

/** A value of `--mount`. */
export interface VolumeMount {
  /** Null: the only volume that is not named. */
  readonly volume: string | null;
  readonly directory: string;
}

export interface ShareDirectory {
  /** For the configuration. */
  readonly path: string;
  /** The same without symbolic links. */
  readonly root: string;
  /** What was the root directory to Samba: that of the host, or the mount of a volume. */
  readonly top: string;
  /** The directory of `shadow_copy2`, relative to the root, if it is inside the share. */
  readonly snapshots: string | null;
}

/** `import files` would close them to the host's own programs. Of the first kind, everything below too. */
const SYSTEM_TREES =
  "/bin /boot /dev /etc /lib /proc /sbin /sys /usr/bin /usr/lib /usr/sbin /var/lib/samba".split(" ");
const SYSTEM_DIRECTORIES = "/root /run /tmp /usr/local /usr/share /var/log /var/tmp".split(" ");

/** Throws unless each directory is a mount point: below any other, a volume's paths would lead to the host's own files. */
export function parseMounts(words: readonly string[] = []): VolumeMount[] {
  return words.map((word) => {
    const [, volume = null, given = word] = /^([^/=]+)=(.*)$/s.exec(word) ?? [];
    const directory = realDirectory(resolve(given));
    if (directory === null || mountIdAt(directory) === mountIdAt(dirname(directory)))
      throw usageError(
        `--mount ${word}: no volume is mounted there`,
        "mount the root of the volume, and name its mount point",
      );
    return { volume, directory };
  });
}

/** The volume that Samba reaches without a mount; null if `path` is one of this host, as with `glusterfs_fuse`. */
export function volumeOf(name: string, parameters: Parameters): string | null {
  if (hasModule(parameters, "glusterfs")) return optionOf(parameters, "glusterfs:volume") ?? name;
  const module = ["ceph", "ceph_new"].find((each) => hasModule(parameters, each));
  return module === undefined ? null : optionOf(parameters, `${module}:filesystem`) || "cephfs";
}

/** `volumes`: those of all shares. Throws Untranslatable. */
export function topOf(
  volume: string | null,
  volumes: ReadonlySet<string>,
  mounts: readonly VolumeMount[],
): string {
  if (volume === null) return "/";
  const mountOf = (wanted: string | null) => mounts.findLast((mount) => mount.volume === wanted);
  const isOnly = [...volumes].every((each) => each === volume || mountOf(each) !== undefined);
  const mount = mountOf(volume) ?? (isOnly ? mountOf(null) : undefined);
  if (mount !== undefined) return mount.directory;
  throw new Untranslatable(
    `its path is one in the volume ${volume}: mount the root of that, and add --mount ${quoted(volume)}=DIRECTORY`,
  );
}

/** Throws Untranslatable. */
export function directoryOf(parameters: Parameters, top: string): ShareDirectory {
  const given = textOf(parameters, "path");
  if (!isAbsolute(given)) throw new Untranslatable(`its path ${given} is not absolute`);
  const path = resolve(join(top, given));
  const root = realDirectory(path);
  if (root === null) throw new Untranslatable(`there is no directory ${path}`);
  if (!isWithin(top, root)) throw new Untranslatable(`${path} leads out of the volume, to ${root}`);
  const isSystem =
    SYSTEM_TREES.some((tree) => isWithin(tree, root)) ||
    [...SYSTEM_TREES, ...SYSTEM_DIRECTORIES].some((directory) => isWithin(root, directory));
  if (isSystem) throw new Untranslatable(`${root} holds this host's own files`);
  const login = loginWithHomeIn(root);
  if (login !== undefined)
    throw new Untranslatable(
      `${root} holds the home directory of ${login}, whose logins would lose it; move the files, or give the account no shell`,
    );
  return { path, root, top, snapshots: snapshotsIn(parameters, root, top) };
}

function loginWithHomeIn(root: string): string | undefined {
  const accounts = (lookUp("getent", "passwd") ?? "").split("\n").map((line) => line.split(":"));
  return accounts.find(([, , , , , home = "", shell = ""]) => {
    const real = /\/(nologin|false)$/.test(shell) || !isAbsolute(home) ? null : realDirectory(home);
    return real !== null && isWithin(root, real);
  })?.[0];
}

function snapshotsIn(parameters: Parameters, root: string, top: string): string | null {
  if (!hasModule(parameters, "shadow_copy2")) return null;
  const given = optionOf(parameters, "shadow:snapdir") ?? ".snapshots";
  const directory = realDirectory(join(isAbsolute(given) ? top : root, given));
  return directory !== null && directory !== root && isWithin(root, directory)
    ? relative(root, directory)
    : null;
}

function realDirectory(path: string): string | null {
  try {
    return statSync(path).isDirectory() ? realpathSync(path) : null;
  } catch {
    return null;
  }
}

/** Unlike the device number, it tells a bind mount too. */
export function mountIdOf(fd: number): string {
  return /^mnt_id:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, "utf8"))?.[1] ?? "";
}

function mountIdAt(path: string): string {
  const fd = openSync(path, O_PATH);
  try {
    return mountIdOf(fd);
  } finally {
    closeSync(fd);
  }
}
