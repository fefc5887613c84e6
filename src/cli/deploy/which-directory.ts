/** Finds a cluster's directory. An installation for clients alone loads this too, so it reads no plan. */
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { findContextFile } from "../context-file.js";
import { shown } from "../local-directory.js";
import { unfit } from "./this-host.js";

const USUAL = "holdfast-cluster";
/** It has the uid of the cluster that the directory has last reached. */
export const UID_FILE = ".cluster-uid";

/** Other programs have a cluster.yaml too. */
export const isClusterDirectory = (path: string): boolean =>
  ["cluster.yaml", "context.yaml"].every((name) => existsSync(join(path, name)));

/** Empty for a file that does not exist. */
export const textOf = (file: string): string => (existsSync(file) ? readFileSync(file, "utf8").trim() : "");

/**
 * The directory of HOLDFAST_CONTEXT. Without that variable it is the one here or that of the default context, and those must be the
 * same. `next`: how the command can be told which is meant.
 */
export function findDirectory(next: string): string {
  const here = [USUAL, "."].map((each) => resolve(each)).find(isClusterDirectory);
  const contextFile = findContextFile(process.env) ?? "";
  if (!existsSync(contextFile)) return here ?? USUAL;
  const ofContext = dirname(realpathSync(contextFile));
  if (here === undefined || process.env["HOLDFAST_CONTEXT"]) return ofContext;
  if (!isClusterDirectory(ofContext) || realpathSync(here) === ofContext) return here;
  throw unfit(
    `there is a cluster's directory here, ${shown(here)}, and the default context is that of another, ${ofContext}`,
    `choose one, and ${next}`,
  );
}
