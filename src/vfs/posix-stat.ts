import { type BigIntStats, constants, fstatSync, lstatSync } from "node:fs";
import { limits } from "../wire/limits.js";
import type { VfsStat } from "./api.js";

const NS_PER_MS = 1_000_000n;
const NS_PER_TICK = 100;
const MODE_BITS = 0o7777;
const WRITE_BITS = 0o222;

/**
 * The stable identity of a file: its inode number and, since numbers are used again, its birth time. The device number
 * is left out on purpose: each host that mounts the same storage has another one. Where the file system keeps no birth
 * time, the number alone must do.
 */
function fileIdOf(stats: BigIntStats, birthNs: bigint): string {
  // Node's inode numbers are signed, and GlusterFS sets the top bit of each.
  return `${BigInt.asUintN(64, stats.ino).toString(36)}-${birthNs.toString(36)}`;
}

/** What a local file system knows of an open file is in memory, and needs no thread to wait for it. */
export function statLocal(fd: number): BigIntStats {
  return fstatSync(fd, { bigint: true });
}

let statxLost = false;

/**
 * After one `statx` that fails with EPERM, EINVAL or EOPNOTSUPP, libuv uses `stat` for the rest of the process, and gives ctime
 * as the birth time. It shows on procfs, which has no birth times.
 */
export function birthTimesLost(): boolean {
  statxLost ||= lstatSync("/proc/self", { bigint: true }).birthtimeNs !== 0n;
  return statxLost;
}

/** Zero where it is not known: an identity with ctime in it would change with each write. */
function birthOf({ birthtimeNs, ctimeNs }: BigIntStats): bigint {
  return birthtimeNs === ctimeNs && birthTimesLost() ? 0n : birthtimeNs;
}

// Division of big integers rounds towards zero, which is up for what lies before 1970.
export function floorOf(value: bigint, unit: bigint): bigint {
  return value >= 0n ? value / unit : (value + 1n) / unit - 1n;
}

/** What is beyond the millisecond, as Windows counts it. */
export function ticksOf(ns: bigint): number {
  const beyond = Number(ns % NS_PER_MS);
  return Math.floor((beyond < 0 ? beyond + Number(NS_PER_MS) : beyond) / NS_PER_TICK);
}

/** The reverse: a time in nanoseconds. */
export function nsOf(ms: number, ticks = 0): bigint {
  return BigInt(ms) * NS_PER_MS + BigInt(ticks * NS_PER_TICK);
}

const NS_PER_S = 1_000_000_000n;
const SETTLES_AFTER_NS = nsOf(limits.clockOffsetMsMax + limits.storageTickMsMax);

/** From this time on, a change at any host raises this ctime. Some file systems keep whole seconds. */
export function settlesAt(changedNs: bigint): bigint {
  return changedNs + SETTLES_AFTER_NS + (changedNs % NS_PER_S === 0n ? NS_PER_S : 0n);
}

const BLOCK_BYTES = 4096;

/** `st_blocks` counts 512 bytes, whatever the block size. */
export function allocatedBytes({ blocks }: BigIntStats): number {
  return Number(blocks) * 512;
}

/** `S_IFREG` or another of these. The methods of `BigIntStats` compute with big integers, each of which is allocated. */
export function typeOf({ mode }: BigIntStats): number {
  return Number(mode) & constants.S_IFMT;
}

/** The part of a stat that the file node works with. */
export function toVfsStat(stats: BigIntStats): VfsStat {
  const birthNs = birthOf(stats);
  const allocated = allocatedBytes(stats);
  const mode = Number(stats.mode);
  const stat = {
    fileId: fileIdOf(stats, birthNs),
    directory: typeOf(stats) === constants.S_IFDIR,
    size: Number(stats.size),
    modifiedMs: Number(floorOf(stats.mtimeNs, NS_PER_MS)),
    modifiedTicks: ticksOf(stats.mtimeNs),
    createdMs: Number(birthNs / NS_PER_MS),
    createdTicks: ticksOf(birthNs),
    readOnly: (mode & WRITE_BITS) === 0,
    linkCount: Number(stats.nlink),
    mode: mode & MODE_BITS,
  };
  return !stat.directory && allocated >= stat.size + BLOCK_BYTES
    ? { ...stat, reservedBytes: allocated }
    : stat;
}
