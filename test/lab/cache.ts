import { spawn } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { inMachineNetwork } from "./namespaces.js";
import { collect, outputOf } from "./processes.js";

/** Packages are unpacked here and never installed. Remove the directory to get newer ones. */
const CACHE = process.env["HOLDFAST_KERNELS"] || "/var/cache/holdfast-lab";
const DOWNLOAD_WITHIN_MS = 600_000;

/** Runs a script that must succeed, in the machine's own network; returns its output. */
export async function sh(cwd: string, script: string, ...args: string[]): Promise<string> {
  const child = inMachineNetwork(() =>
    spawn("bash", ["-eo", "pipefail", "-c", script, "sh", ...args], { cwd }),
  );
  return outputOf([script, ...args], await collect(child, "", DOWNLOAD_WITHIN_MS)).trim();
}

/** The cache's directory of this name. If there is none, `fill` gets an empty one. */
export async function cached(
  name: string,
  fill: (directory: string) => Promise<unknown>,
  cache = CACHE,
): Promise<string> {
  const directory = join(cache, name);
  if (existsSync(directory)) return directory;
  mkdirSync(cache, { recursive: true });
  const unfinished = mkdtempSync(`${directory}-unfinished-`);
  try {
    await fill(unfinished);
    renameSync(unfinished, directory);
  } catch (error) {
    rmSync(unfinished, { recursive: true, force: true });
    // Another process may have been faster.
    if (!existsSync(directory)) throw error;
  }
  return directory;
}
