/** What a release and a survey need of the checkout and the machine. */
import { execFileSync, spawnSync } from "node:child_process";
import { hasUncommittedChanges, PRODUCT } from "../../bench/report.js";
import { isRoot } from "../service-user.js";
import type { Command } from "./steps.js";

/** Variables of the caller's shell or of `make` that would narrow a step, or fix its seeds. */
const NOT_INHERITED = ["MAKEFLAGS", "ONLY", "MINUTES", "PART", "SEED", "SEEDS", "WORLD", "RUNS"];

const git = (...args: string[]) => execFileSync("git", args, { encoding: "utf8" }).trim();

export function reject(why: string): never {
  console.error(why);
  process.exit(2);
}

export function succeeds([program, ...args]: Command): boolean {
  console.log(`\n$ ${[program, ...args].join(" ")}`);
  const inherited = Object.entries(process.env).filter(([name]) => !NOT_INHERITED.includes(name));
  const env = { ...Object.fromEntries(inherited), CI: "true" };
  const { status, error } = spawnSync(program, args, { stdio: "inherit", env });
  if (error) console.error(error.message);
  return status === 0;
}

/** Returns the commit at which `command` runs, or ends the process if it cannot. */
export function commitFor(command: string): string {
  if (hasUncommittedChanges()) reject("The product has uncommitted changes. Next: commit them");
  if (!isRoot) reject(`The labs need root. Next: sudo ${command}`);
  return git("rev-parse", "--short=8", "HEAD");
}

/** The files of the product and of the tests that differ from that commit's. */
export const changedSince = (commit: string): string[] =>
  git("diff", "--name-only", "--no-renames", commit, "HEAD", "--", ...PRODUCT, "scripts", "test")
    .split("\n")
    .filter((path) => path !== "");
