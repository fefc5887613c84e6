import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname } from "node:path";
import { HoldfastError } from "../../wire/errors.js";
import type { CliContext } from "../context.js";
import { attempt, run, unfit } from "./this-host.js";

/** One thing that `install` or `uninstall` does to a host. The functions here only look, and return what is left to do. */
export interface Change {
  readonly text: string;
  apply(): void | Promise<void>;
}

/** Prints each change and makes it, up to the first that fails. `next`: what to do then. */
export async function applyAll(
  context: CliContext,
  changes: readonly Change[],
  dryRun: boolean,
  next: string,
): Promise<void> {
  for (const change of changes) {
    context.out(dryRun ? `would ${change.text}` : change.text);
    try {
      if (!dryRun) await change.apply();
    } catch (error) {
      throw error instanceof HoldfastError ? error : unfit((error as Error).message, next);
    }
  }
}

export interface Account {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
}

const ROOT: Account = { name: "root", uid: 0, gid: 0 };

/** The service user, which owns the files in the shares and so has one uid on all hosts. */
export function serviceAccount(name: string, uid: number): { account: Account; changes: Change[] } {
  const entry = (database: string, key: string | number) => {
    const { ok, stdout } = attempt(["getent", database, String(key)]);
    return ok ? stdout.split(":") : undefined;
  };
  const user = entry("passwd", name);
  if (user !== undefined) {
    if (Number(user[2]) === uid) return { account: { name, uid, gid: Number(user[3]) }, changes: [] };
    throw unfit(
      `user ${name} has uid ${user[2]} here, and the cluster uses ${uid}`,
      "correct uid in cluster.yaml, give the user that uid on all hosts, or name another with --user",
    );
  }
  const [holder] = entry("passwd", uid) ?? [];
  if (holder !== undefined)
    throw unfit(`uid ${uid} belongs to ${holder} here`, `to run the node as that user, add --user ${holder}`);
  const group = entry("group", name) ?? entry("group", uid);
  if (group !== undefined && group[0] !== name)
    throw unfit(`gid ${uid} belongs to group ${group[0]} here`, `create a group ${name} with another gid`);
  const gid = Number(group?.[2] ?? uid);
  const apply = () => {
    if (group === undefined) run(["groupadd", "--system", "--gid", String(gid), name]);
    const ids = ["--uid", String(uid), "--gid", String(gid)];
    const noLogin = ["--no-create-home", "--home-dir", "/nonexistent", "--shell", "/usr/sbin/nologin"];
    run(["useradd", "--system", "--no-log-init", ...ids, ...noLogin, name]);
  };
  return { account: { name, uid, gid }, changes: [{ text: `create user ${name} (uid ${uid})`, apply }] };
}

/** A command that runs as the account, with the supplementary groups that systemd will give it. The account need not exist yet. */
export function asUser({ name, uid, gid }: Account, command: readonly string[]): string[] {
  const groups = attempt(["getent", "passwd", name]).ok ? "--init-groups" : "--clear-groups";
  return ["setpriv", `--reuid=${uid}`, `--regid=${gid}`, groups, ...command];
}

/** A directory that exists keeps its owner and mode: it may hold the operator's files. */
export function directory(path: string, mode: number, owner = ROOT): Change[] {
  if (existsSync(path)) return [];
  const apply = () => {
    mkdirSync(path, { recursive: true });
    chmodSync(path, mode);
    chownSync(path, owner.uid, owner.gid);
  };
  return [{ text: `create directory ${path} for ${owner.name}`, apply }];
}

/** A file as `install` wants it. */
export interface WantedFile {
  readonly path: string;
  readonly content: string | Buffer;
  readonly mode: number;
  readonly owner?: Account;
}

export interface FileChange extends Change {
  /** The other content that the file has now. */
  readonly replaces: Buffer | undefined;
}

export function file(wanted: WantedFile): FileChange[] {
  const { path, content, mode, owner = ROOT } = wanted;
  const stats = statSync(path, { throwIfNoEntry: false });
  const present = stats && readFileSync(path);
  const replaces = present?.equals(Buffer.from(content)) ? undefined : present;
  const groupReads = (mode & 0o044) === 0o040;
  const isOwned = stats?.uid === owner.uid && (!groupReads || stats.gid === owner.gid);
  if (isOwned && (stats.mode & 0o777) === mode && !replaces) return [];
  const text = replaces ? `overwrite ${path}, keeping ${path}.old` : `write ${path}`;
  const apply = () => {
    // A copy is open to no more users than the file was, or than it will be.
    const old = `${path}.old`;
    if (replaces) put(old, replaces, (stats?.mode ?? 0) & mode, owner);
    else if (existsSync(old)) chmodSync(old, statSync(old).mode & mode);
    put(path, content, mode, owner);
  };
  return [{ text, replaces, apply }];
}

/** Atomically: a running node may read the file at any time. */
export function put(path: string, content: string | Buffer, mode: number, { uid, gid }: Account): void {
  const next = `${path}.new`;
  mkdirSync(dirname(path), { recursive: true });
  rmSync(next, { force: true });
  writeFileSync(next, content, { mode, flush: true });
  chownSync(next, uid, gid);
  renameSync(next, path);
}

export const systemctl = (...words: string[]): Change => ({
  text: `systemctl ${words.join(" ")}`,
  apply: () => void run(["systemctl", ...words]),
});

/** A service that keeps restarting is `activating` between its runs, and counts as active throughout. */
export function isActive(unit: string): boolean {
  const { ok, stdout } = attempt(["systemctl", "is-active", unit]);
  return ok || stdout.trim() === "activating";
}

export const isEnabled = (unit: string): boolean => attempt(["systemctl", "is-enabled", "--quiet", unit]).ok;

/** Leaves a unit enabled and running. `isStale`: its files change. */
export function service(unit: string, isStale: boolean, verb = "restart"): Change[] {
  return [
    ...(isEnabled(unit) ? [] : [systemctl("enable", unit)]),
    ...(!isActive(unit) ? [systemctl("start", unit)] : isStale ? [systemctl(verb, unit)] : []),
  ];
}
