import { stat, utimes } from "node:fs/promises";
import type { FileAttributes } from "./api.js";
import { nsOf } from "./posix-stat.js";
import { callLater } from "./system-call.js";

/** Sets when a file was used and when it was changed; a time that is absent stays. */
export type SetTimes = (path: string, times: FileAttributes) => Promise<void>;

const NS_PER_SECOND = 1_000_000_000n;
const NS_PER_MS = 1_000_000n;
/** Of the system call: the path stands for itself. */
const AT_FDCWD = -100;
/** To read a time and write it back would undo what another host does in between. */
const UTIME_OMIT = { seconds: 0n, nanoseconds: 2n ** 30n - 2n };

let setter: Promise<SetTimes> | undefined;

/**
 * Node sets times through fractions of a second, which are off by a microsecond: Windows, which counts tenths of that, would copy
 * such a file again each time. So the system is called directly where the optional package `koffi` is installed; elsewhere times are
 * whole milliseconds. To be asked for early: loading takes a moment in which nothing else runs.
 */
export function exactTimes(): Promise<SetTimes> {
  setter ??= systemCall().catch(() => wholeMilliseconds);
  return setter;
}

/** False where times are whole milliseconds. */
export async function hasExactTimes(): Promise<boolean> {
  return (await exactTimes()) !== wholeMilliseconds;
}

async function systemCall(): Promise<SetTimes> {
  const { default: koffi } = await import("koffi");
  const timespec = koffi.struct({ seconds: "int64_t", nanoseconds: "int64_t" });
  if (koffi.sizeof("long") !== 8) throw new Error("this system counts seconds otherwise");
  const utimensat = koffi
    .load(null)
    .func("utimensat", "int", ["int", "const char *", koffi.pointer(timespec), "int"]);
  return async (path, times) => {
    const parts = nanosecondsOf(times).map((ns) => (ns === null ? UTIME_OMIT : partsOf(ns)));
    const result = await callLater(utimensat, AT_FDCWD, path, parts, 0);
    // It tells no reason; this does, or succeeds.
    if (result !== 0) await wholeMilliseconds(path, times);
  };
}

function nanosecondsOf({ accessedMs, accessedTicks, modifiedMs, modifiedTicks }: FileAttributes) {
  return [
    accessedMs === undefined ? null : nsOf(accessedMs, accessedTicks),
    modifiedMs === undefined ? null : nsOf(modifiedMs, modifiedTicks),
  ] as const;
}

function partsOf(ns: bigint): { seconds: bigint; nanoseconds: bigint } {
  const nanoseconds = ((ns % NS_PER_SECOND) + NS_PER_SECOND) % NS_PER_SECOND;
  return { seconds: (ns - nanoseconds) / NS_PER_SECOND, nanoseconds };
}

const wholeMilliseconds: SetTimes = async (path, times) => {
  const [accessedNs, modifiedNs] = nanosecondsOf(times);
  const { atimeNs, mtimeNs } = await stat(path, { bigint: true });
  await utimes(path, inSeconds(accessedNs ?? atimeNs), inSeconds(modifiedNs ?? mtimeNs));
};

const FIRST_DATE_MS = -8.64e15;

/** A little more than the millisecond that is meant, never less. A number below zero would be taken for now. */
function inSeconds(ns: bigint): number | Date {
  const ms = Number(ns / NS_PER_MS);
  return ms < 0 ? new Date(Math.max(ms, FIRST_DATE_MS)) : (ms + 0.002) / 1000;
}
