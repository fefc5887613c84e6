/** What `install` does on the shared storage. It acts as the service user: with root_squash, root has the least rights there. */
import { chownSync, chmodSync, mkdirSync, rmdirSync } from "node:fs";
import { dirname } from "node:path";
import type { NodeConfig } from "../../node/config.js";
import { LOCAL_TYPES } from "../../vfs/local-storage.js";
import { filePermissionsOf, openRootWarning, shareMode } from "../../vfs/shares/open-root.js";
import { quoted } from "../../wire/shell.js";
import { type Account, asUser, type Change } from "./changes.js";
import type { Site } from "./plan.js";
import { attempt, STORAGE_LIMIT, unfit } from "./this-host.js";

const MOUNT_TYPES: Partial<Record<Site["storage"], RegExp>> = {
  ceph: /ceph/,
  gluster: /glusterfs/,
  nfs: /^nfs/,
};
const MOUNT_IT = "mount the shared storage there, as in docs/operating/storage.md";

/** Throws unless the storage is mounted and open to the account. Returns the creation of the shares' missing directories. */
export function shareDirectories({ shares }: NodeConfig, site: Site, account: Account): Change[] {
  if (site.storage === "none") return [];
  nearestDirectory(site.mount, site, account);
  return shares.flatMap(({ path, ...share }) => {
    const nearest = nearestDirectory(path, site, account);
    return nearest === path
      ? []
      : [creation(path, nearest, shareMode(filePermissionsOf(share) !== undefined), account)];
  });
}

/** Warnings about shares with ACLs or modes whose directories exist and let others in. `install` does not change the operator's modes. */
export function openShares({ shares }: NodeConfig, account: Account): string[] {
  return shares.flatMap(({ name, path, ...share }) => {
    const kind = filePermissionsOf(share);
    if (kind === undefined) return [];
    const mode = tryAs(account, "stat", "--format=%a", `${path}/.`).stdout.trim();
    const warning = mode === "" ? null : openRootWarning(name, path, kind, Number.parseInt(mode, 8));
    return warning === null ? [] : `warning: ${warning}`;
  });
}

const tryAs = (account: Account, ...command: string[]) =>
  attempt(asUser(account, ["env", "LC_ALL=C", ...command]), STORAGE_LIMIT);

/** The path, or the nearest directory above it that exists. Throws unless that is on the site's kind of storage. */
function nearestDirectory(path: string, site: Site, account: Account): string {
  const { ok, stdout, why } = tryAs(account, "stat", "--file-system", "--format=%t", `${path}/.`);
  if (!ok) {
    const reason = why.replace(/.*: /, "");
    if (reason === "No such file or directory" && path !== site.mount)
      return nearestDirectory(dirname(path), site, account);
    throw unfit(
      `${path} cannot be opened as ${account.name}: ${reason}`,
      reason === "Permission denied"
        ? `let uid ${account.uid} enter it and the directories above it`
        : MOUNT_IT,
    );
  }
  if (site.storage === "local") return path;
  // Of mounts on top of each other, the last counts.
  const types = tryAs(account, "findmnt", "--noheadings", "--output=FSTYPE", "--target", path).stdout;
  const type = types.trim().split("\n").at(-1) || "an unknown file system";
  if (LOCAL_TYPES.has(Number.parseInt(stdout, 16)))
    throw unfit(`${path} is on ${type}, which is not shared storage`, MOUNT_IT);
  if (MOUNT_TYPES[site.storage]?.test(type) === false)
    throw unfit(`${path} is on ${type}, not on ${site.storage}`, MOUNT_IT);
  if (site.storage === "ceph") rejectProxmoxMount(path, account);
  return path;
}

/** Mounts with one device number are one Ceph client, so this also finds a link to Proxmox's mount, or a bind mount of it. */
function rejectProxmoxMount(path: string, account: Account): void {
  const findmnt = (...words: string[]) =>
    tryAs(account, "findmnt", "--noheadings", "--raw", ...words)
      .stdout.trim()
      .split("\n");
  const device = findmnt("--output=MAJ:MIN", "--target", path).at(-1);
  const found = findmnt("--output=MAJ:MIN,TARGET").find((line) => line.startsWith(`${device} /mnt/pve/`));
  if (found !== undefined)
    throw unfit(
      `${path} is on Proxmox VE's own mount ${found.split(" ")[1]}, which the fence would evict`,
      "give Holdfast a mount with its own Ceph key, as in docs/operating/storage.md",
    );
}

/** As the account if it may write to `parent`, or else as root. */
function creation(path: string, parent: string, mode: number, account: Account): Change {
  const { name, uid, gid } = account;
  const octal = mode.toString(8);
  const text = `create directory ${path} for ${name}`;
  const failure = (why: string) =>
    unfit(
      `${path} cannot be created for ${name}: ${why}`,
      `if the export has root_squash, create it on the server: install -d ${mode === shareMode(true) ? `-m ${octal} ` : ""}-o ${uid} -g ${gid} EXPORTED/${quoted(path.slice(parent.length + 1))}, where EXPORTED is the server's path of ${parent}`,
    );
  if (tryAs(account, "test", "-w", parent).ok)
    return {
      text,
      apply() {
        const { ok, why } = tryAs(account, "mkdir", "-p", "-m", octal, path);
        if (!ok) throw failure(why);
      },
    };
  if (!attempt(["test", "-w", parent], STORAGE_LIMIT).ok)
    throw failure(`neither that user nor root may write to ${parent}`);
  const apply = () => {
    mkdirSync(path, { recursive: true });
    try {
      chmodSync(path, mode);
      chownSync(path, uid, gid);
    } catch (error) {
      // The next run would take it for the share.
      rmdirSync(path);
      throw failure((error as Error).message);
    }
  };
  return { text, apply };
}
