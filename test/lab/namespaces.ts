import { closeSync, openSync } from "node:fs";
import koffi from "koffi";

let setns: ((fd: number, type: number) => number) | undefined;

/** setns(2) for the main thread, which creates every socket and child process of this program. */
function enter(fd: number): void {
  setns ??= koffi.load("libc.so.6").func("int setns(int, int)") as (fd: number, type: number) => number;
  if (setns(fd, 0) !== 0) throw new Error(`setns failed with errno ${koffi.errno()}`);
}

function enterPath(path: string): void {
  const fd = openSync(path, "r");
  try {
    enter(fd);
  } finally {
    closeSync(fd);
  }
}

/** Runs the synchronous `action` with the main thread in the namespace that `go` enters. */
function visiting<T>(kind: "pid" | "net", go: () => void, action: () => T): T {
  const home = openSync(`/proc/self/ns/${kind}`, "r");
  try {
    go();
    return action();
  } finally {
    enter(home);
    closeSync(home);
  }
}

/**
 * Processes that `spawn` starts belong to the PID namespace of `pid`, and are still direct children of this one.
 * `nsenter --pid` would put a parent in between, which takes their signals and stops when they are stopped.
 */
export function inPidNamespace<T>(pid: number, spawn: () => T): T {
  return visiting("pid", () => enterPath(`/proc/${pid}/ns/pid`), spawn);
}

let machineNetwork: number | undefined;

/**
 * From now on this process connects and listens in the network namespace of `pid`. It does not return when the lab ends:
 * a client that a failed test left behind must not dial the lab's addresses on the machine's network.
 */
export function joinNetwork(pid: number): void {
  machineNetwork ??= openSync("/proc/self/ns/net", "r");
  enterPath(`/proc/${pid}/ns/net`);
}

/** Processes that `spawn` starts have the machine's own network, for example to download a package. */
export function inMachineNetwork<T>(spawn: () => T): T {
  const fd = machineNetwork;
  return fd === undefined ? spawn() : visiting("net", () => enter(fd), spawn);
}
