import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { LATEST_RELEASE, NoProgram, releaseProgram } from "../upgrade/release-program.js";
import { newDirectory, root, succeed } from "./npm.js";

/** What `make deb` needs, and its Debian package. */
export const DEB_PROGRAMS = { "dpkg-shlibdeps": "dpkg-dev" };

/** Builds the Debian package of this checkout into a directory; returns its path. */
export async function buildDeb(directory: string): Promise<string> {
  return (await succeed(root, process.execPath, "scripts/deb/main.mjs", directory)).trim();
}

let shared: Promise<string> | undefined;

/** The same, once for all tests of this process. */
export function sharedDeb(): Promise<string> {
  if (shared !== undefined) return shared;
  const directory = newDirectory();
  process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
  return (shared = buildDeb(directory));
}

/**
 * Installs the tarball of the latest release with `npm install --global`, into a prefix below `directory`, and returns that.
 * A lab has no route to the registry, so its hosts copy the prefix.
 */
export async function installRelease(directory: string): Promise<string> {
  const prefix = join(directory, "npm-prefix");
  const source = await releaseCheckout(join(directory, "release"));
  const tarball = (await succeed(directory, "npm", "pack", source, "--silent", "--ignore-scripts")).trim();
  const flags = ["--global", "--prefix", prefix, "--prefer-offline", "--no-audit", "--no-fund"];
  await succeed(directory, "sh", "-c", 'umask 022; npm install "$@"', "sh", ...flags, `./${tarball}`);
  return prefix;
}

/** Without the release in its history, this checkout stands in for it. */
async function releaseCheckout(directory: string): Promise<string> {
  try {
    cpSync(join(releaseProgram(LATEST_RELEASE), "dist", "src"), join(directory, "dist", "src"), {
      recursive: true,
    });
  } catch (error) {
    if (!(error instanceof NoProgram)) throw error;
    console.log(`      with the tarball of this checkout: ${error.message}`);
    return root;
  }
  await succeed(root, "sh", "-c", 'git archive "$1" | tar -x -C "$2"', "sh", LATEST_RELEASE, directory);
  return directory;
}
