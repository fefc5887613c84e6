import { closeSync } from "node:fs";
import { createRequire } from "node:module";
import type Koffi from "koffi";

const O_ASYNC = 0o20000;
const O_CLOEXEC = 0o2000000;
const F_SETFL = 4;
const F_SETOWN = 8;
const F_SETSIG = 10;
const SIGKILL = 9;

/**
 * A pipe that makes the kernel kill the job when its last writer is gone. The job inherits the reading end, and all who could end the job
 * hold the writing end. A parent-death signal would reach the command alone, and would leave it no time while its guard still runs.
 */
export interface Tripwire {
  readonly reader: number;
  readonly writer: number;
  /** Names the process to kill, or by a negative number the process group. Zero: none. */
  aim(target: number): void;
  close(): void;
}

/** Null without the optional package koffi: Node.js has no fcntl(2). */
export function newTripwire(): Tripwire | null {
  try {
    const libc = (createRequire(import.meta.url)("koffi") as typeof Koffi).load(null);
    const fcntl = libc.func("int fcntl(int fd, int command, ...)");
    const ends = new Int32Array(2);
    if (libc.func("int pipe2(int *ends, int flags)")(ends, O_CLOEXEC) !== 0) return null;
    const [reader = -1, writer = -1] = ends;
    const aim = (target: number) => void fcntl(reader, F_SETOWN, "int", target);
    fcntl(reader, F_SETSIG, "int", SIGKILL);
    fcntl(reader, F_SETFL, "int", O_ASYNC);
    const close = () => {
      aim(0);
      for (const fd of ends) closeSync(fd);
    };
    return { reader, writer, aim, close };
  } catch {
    return null;
  }
}
