// Finds the watchdog and the guard of a process, which are not its children.
import type { ChildProcess } from "node:child_process";
import { readFileSync } from "node:fs";
import { allPids, processOf } from "../../src/watchdog/processes.js";

function has(pid: number, file: string, text: string): boolean {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "latin1").includes(text);
  } catch {
    return false;
  }
}

export function watchdogsOf(program: ChildProcess): number[] {
  return allPids().filter((pid) => has(pid, "cmdline", `holdfast-watchdog ${program.pid}\0`));
}

/** Each with the shell that starts it again. Tests signal both, so both must have been launched for this very command. */
export function guardsOf(command: ChildProcess): { guard: number; shell: number }[] {
  const launched = allPids().filter((pid) => has(pid, "environ", `"origin":{"pid":${command.pid},`));
  return launched.flatMap((guard) => {
    const shell = launched.find((pid) => pid === processOf(guard)?.parent);
    return shell !== undefined && has(guard, "cmdline", "guard-main.js") ? [{ guard, shell }] : [];
  });
}
