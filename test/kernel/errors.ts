import type { Round } from "./programs.js";
import type { Call } from "./trace.js";

/** From a fault until all mounts have reconnected, on the guest's clock. */
export interface Outage {
  readonly fromMs: number;
  readonly toMs: number;
}

/** What programs are told without any fault, as they look for files and try features; null: in any call. */
const ORDINARY: Readonly<Record<string, readonly string[] | null>> = {
  ENOENT: ["openat", "newfstatat", "statx", "access", "unlink"],
  ENOTDIR: ["openat"],
  ENXIO: ["openat"],
  EEXIST: ["mkdirat"],
  EXDEV: ["copy_file_range"],
  ESPIPE: ["lseek"],
  ERESTARTSYS: null,
};

/** What docs/clients/smb.md lists for any call of Linux 6.1 when its connection breaks. */
export const LISTED = ["EAGAIN", "ECONNABORTED", "EHOSTDOWN", "EDEADLK", "EBADF"];

const isUnlock = ({ name, line }: Call) => name === "flock" && line.includes("LOCK_UN");
/** Linux does not reclaim the handle of a listing, and `find_cifs_entry` turns any failure to continue one into ENOENT. */
const isBrokenListing = ({ name, errno }: Call) => name === "getdents64" && errno === "ENOENT";
const isInManual = (call: Call) =>
  LISTED.includes(call.errno ?? "") || (call.errno === "EINVAL" && isUnlock(call)) || isBrokenListing(call);

/** A program that goes on after one of them finds names made or not, and SQLite writes to what it has opened read-only instead. */
const CONSEQUENCES = ["ENOENT", "EEXIST", "ENOTEMPTY", "EBADF"];

/** The calls that would not have failed without a fault. */
export function errorsOf({ calls }: Round): Call[] {
  return calls.filter(({ errno, name }) => {
    const ordinary = errno === null ? null : ORDINARY[errno];
    return ordinary !== null && !ordinary?.includes(name);
  });
}

/** It has succeeded, and none of its calls has failed: the storage must have all its bytes. */
export function isClean(round: Round): boolean {
  return round.result.code === 0 && errorsOf(round).length === 0;
}

/** strace prints a call's start time before it begins to time the call. If it is preempted in between, the call seems to end early. */
const STRACE_LAG_MS = 500;

/** A round may see listed errors, but only in an outage; and it may fail only after that. */
export function unlistedErrors(round: Round, outages: readonly Outage[]): string[] {
  const { name, result } = round;
  const errors = errorsOf(round);
  if (errors.length === 0)
    return result.code === 0 ? [] : [`${name} has failed: ${result.stdout}${result.stderr}`];
  const isListed = (call: Call) =>
    isInManual(call) &&
    outages.some(({ fromMs, toMs }) => call.toMs + STRACE_LAG_MS >= fromMs && call.fromMs <= toMs);
  const isConsequence = (call: Call, at: number) =>
    CONSEQUENCES.includes(call.errno ?? "") && errors.slice(0, at).some(isListed);
  return errors
    .filter((call, at) => !isListed(call) && !isConsequence(call, at))
    .map(({ line }) => `${name}: ${line}`);
}
