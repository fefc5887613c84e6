/** The mount points of a real host, and deploy/holdfast-remount.socket, which mounts them as root. */
import { createHash } from "node:crypto";
import { constants } from "node:fs";
import { access, readdir, readFile, rename, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import type { Runtime } from "../runtime/api.js";
import { isWithin } from "../runtime/is-within.js";
import { within } from "../runtime/wait.js";
import { mountWith } from "../vfs/shares/mounts.js";
import { errnoOf } from "../wire/errno.js";
import type { Run } from "./program.js";
import type { MountPoint, StorageClient } from "./remounts.js";
import { askUnit } from "./unit-request.js";

export const REMOUNT_UNIT = "holdfast-remount.socket";
/** Root's file with the mount points on which the unit acts, one on each line. Release 0.4.0 writes and reads only the first. */
export const MOUNT_POINT_FILE = "/etc/holdfast/mount-point";
const REMOUNT_SOCKET = "/run/holdfast-remount.sock";
/** Longer than the unit may run. */
const REMOUNT_WITHIN_MS = 150_000;
const STAT_WITHIN_MS = 300;
const PROGRAM_WITHIN_MS = 30_000;
/** The file systems that have a built-in fence. */
export const STORAGE_TYPE = /ceph|glusterfs/;
const CLIENTS = z.object({
  point: z.string(),
  clients: z.array(z.object({ identity: z.string(), mountId: z.string() })),
});

const readOrEmpty = (file: string) => readFile(file, "utf8").catch(() => "");

export const readMountTable = (): Promise<string> => readOrEmpty("/proc/self/mountinfo");

/** None on a host without the unit. */
export async function configuredMountPoints(): Promise<string[]> {
  return (await readOrEmpty(MOUNT_POINT_FILE)).split("\n").filter((line) => line !== "");
}

/** The points that a node keeps mounted: the first, and those on the way to a share. An operator may unmount any other. */
export function pointsInUse(points: readonly string[], sharePaths: readonly string[]): string[] {
  return points.filter((point, i) => i === 0 || sharePaths.some((path) => isWithin(point, path)));
}

/** Why this host could not mount `point` again, and what to do; empty if it could. It unmounts nothing. */
export async function remountProblem(run: Run, point: string): Promise<string> {
  const stays = "after a fence this host stays out until you mount the storage again";
  if (point === "" || (await access(REMOUNT_SOCKET, constants.W_OK).catch(errnoOf)))
    return `${stays}, since ${REMOUNT_UNIT} does not run. Run: holdfast install --remount-unit`;
  const output = async (...command: string[]) => (await run(command, PROGRAM_WITHIN_MS)).stdout.trim();
  const unit = await output("systemd-escape", "--path", "--suffix=mount", point);
  const type = /^Type=.*/m.exec(await output("systemctl", "cat", unit))?.[0] ?? "";
  if (STORAGE_TYPE.test(type)) return "";
  return `${stays}, since systemd cannot mount ${point}. Add it to /etc/fstab, and run: systemctl daemon-reload`;
}

/** A mount point as /proc shows it. Its clients are kept in the data directory. */
export class HostMountPoint implements MountPoint {
  clients: readonly StorageClient[] = [];
  private written = Promise.resolve();
  /** A stat that hangs keeps a thread, so each mount gets one at a time. */
  private pendingStat: { readonly mountId: string; readonly errno: Promise<string> } | null = null;

  private constructor(
    readonly path: string,
    private readonly isFirst: boolean,
    private readonly file: string,
    private readonly runtime: Runtime,
  ) {}

  static async open(path: string, isFirst: boolean, data: string, runtime: Runtime): Promise<HostMountPoint> {
    const suffix = isFirst ? "" : `-${createHash("sha256").update(path).digest("hex").slice(0, 16)}`;
    const opened = new HostMountPoint(path, isFirst, join(data, `storage-clients${suffix}.json`), runtime);
    try {
      const { point, clients } = CLIENTS.parse(JSON.parse(await readFile(opened.file, "utf8")));
      if (point === path) opened.clients = clients;
    } catch {
      // The node has not served yet. Or a crash of the host has torn the file, and ended its clients too.
    }
    return opened;
  }

  setClients(clients: readonly StorageClient[]): Promise<void> {
    const { path: point, file, runtime } = this;
    this.clients = clients;
    this.written = this.written
      .then(() => writeFile(`${file}.new`, JSON.stringify({ point, clients })))
      .then(() => rename(`${file}.new`, file))
      .catch((error: unknown) =>
        runtime.log.warn({ error: String(error) }, "this mount will not be evicted after a boot"),
      );
    return this.written;
  }

  async mountId(): Promise<string | null> {
    return (await this.mount())?.id ?? null;
  }

  async hasEnded(): Promise<boolean> {
    const mount = await this.mount();
    if (mount === null) return false;
    if (this.pendingStat?.mountId !== mount.id)
      this.pendingStat = { mountId: mount.id, errno: stat(this.path).then(() => "", errnoOf) };
    const errno = await within(this.runtime.scheduler, STAT_WITHIN_MS, this.pendingStat.errno);
    if (errno !== "late") this.pendingStat = null;
    // GlusterFS also returns ENOTCONN while its bricks are away, and then recovers.
    if (mount.type === "fuse.glusterfs") return errno === "ENOTCONN" && !(await this.hasGlusterClient());
    return ["ENOTCONN", "ESHUTDOWN"].includes(errno) || (mount.type === "ceph" && errno === "EACCES");
  }

  async remount(): Promise<void> {
    // The script of release 0.4.0 reads no request, and one that is left unread would reset the connection.
    const request = this.isFirst ? "" : `${this.path}\n`;
    const response = (await askUnit(REMOUNT_SOCKET, request, REMOUNT_WITHIN_MS)).trim();
    this.pendingStat = null;
    if (response !== "mounted") throw new Error(`${REMOUNT_UNIT}: ${response || "no response"}`);
  }

  /** The id has the device number, because the kernel's mount ids differ in each mount namespace. */
  private async mount(): Promise<{ id: string; type: string } | null> {
    const boot = (await readOrEmpty("/proc/sys/kernel/random/boot_id")).trim();
    for (const line of (await readFile("/proc/self/mountinfo", "utf8")).split("\n").reverse()) {
      const [id = "", , device] = line.split(" ");
      const mount = mountWith(line, id);
      if (mount?.point === this.path && mount.type !== "autofs")
        return { id: `${boot} ${device}`, type: mount.type };
    }
    return null;
  }

  /** The process must be in this host's network: a container may have a mount with the same path. */
  private async hasGlusterClient(): Promise<boolean> {
    const networkOf = (pid: string) => stat(`/proc/${pid}/net/dev`).then(({ ino }) => ino, errnoOf);
    for (const pid of (await readdir("/proc")).filter((name) => /^\d+$/.test(name))) {
      if ((await readOrEmpty(`/proc/${pid}/comm`)) !== "glusterfs\n") continue;
      const words = (await readOrEmpty(`/proc/${pid}/cmdline`)).split(/\/?\0/);
      if (words.includes(this.path) && (await networkOf(pid)) === (await networkOf("self"))) return true;
    }
    return false;
  }
}
