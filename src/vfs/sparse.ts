/** Holes in files and reserved space, through the system calls that Node lacks. */
import { statfs } from "node:fs/promises";
import { constants } from "node:os";
import type { ByteRange } from "./api.js";
import { checked, type SystemCall, systemCall } from "./system-call.js";

const FALLOC_FL_KEEP_SIZE = 0x1;
const FALLOC_FL_PUNCH_HOLE = 0x2;
const SEEK_DATA = 3;
const SEEK_HOLE = 4;
const { ENOSPC, ENXIO, EOPNOTSUPP } = constants.errno;

let loaded: Promise<{ fallocate: SystemCall; lseek: SystemCall } | null> | undefined;

/** Null without `koffi`. */
function systemCalls() {
  loaded ??= Promise.all([
    systemCall("fallocate", "int", ["int", "int", "int64_t", "int64_t"]),
    systemCall("lseek", "int64_t", ["int", "int64_t", "int"]),
  ]).then(
    ([fallocate, lseek]) => ({ fallocate, lseek }),
    () => null,
  );
  return loaded;
}

export async function punchHole(fd: number, { offset, length }: ByteRange): Promise<void> {
  const calls = await systemCalls();
  const mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
  checked(calls === null ? -EOPNOTSUPP : await calls.fallocate(fd, mode, offset, length), "fallocate");
}

/** `allocated`: what the file takes already. */
export async function reserve(fd: number, length: number, allocated: number): Promise<void> {
  await checkFits(fd, length - allocated);
  const result = (await (await systemCalls())?.fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, length)) ?? -EOPNOTSUPP;
  if (result !== -EOPNOTSUPP) checked(result, "fallocate");
}

/** The same for a range, to whose end the file grows. */
export async function allocate(fd: number, { offset, length }: ByteRange, allocated: number): Promise<void> {
  await checkFits(fd, length - allocated);
  checked((await (await systemCalls())?.fallocate(fd, 0, offset, length)) ?? -EOPNOTSUPP, "fallocate");
}

/** A fallocate that fails may keep what it got, which is all the free space. */
async function checkFits(fd: number, bytes: number): Promise<void> {
  const { blocks, bavail, bsize } = await statfs(`/proc/self/fd/${fd}`);
  // Storage that reports no size is not full.
  if (blocks > 0 && bytes > bavail * bsize) checked(-ENOSPC, "fallocate");
}

/** Moves the descriptor's offset, which no read or write here uses. */
export async function dataRanges(fd: number, within: ByteRange, limit: number): Promise<ByteRange[]> {
  const calls = await systemCalls();
  if (calls === null) return [within];
  const ranges: ByteRange[] = [];
  const end = within.offset + within.length;
  for (let at = within.offset; at < end && ranges.length < limit; ) {
    // ENXIO: there is no more data, or the file was truncated meanwhile.
    const offset = await calls.lseek(fd, at, SEEK_DATA);
    if (offset === -ENXIO || checked(offset, "lseek") >= end) break;
    const hole = await calls.lseek(fd, offset, SEEK_HOLE);
    if (hole === -ENXIO) break;
    at = Math.min(checked(hole, "lseek"), end);
    if (at > offset) ranges.push({ offset, length: at - offset });
  }
  return ranges;
}
