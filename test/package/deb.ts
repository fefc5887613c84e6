import { cpSync, mkdtempSync, readdirSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { cached } from "../lab/cache.js";
import { inMachineNetwork } from "../lab/namespaces.js";
import { shareBuilds } from "../runner/builds.js";
import { LATEST_RELEASE, NoProgram, releaseProgram } from "../upgrade/release-program.js";
import { installNode, NEWEST_NODE, root, succeed } from "./npm.js";

/** What `make deb` needs, and its Debian package. */
export const DEB_PROGRAMS = { "dpkg-shlibdeps": "dpkg-dev" };

/** Builds the package with a maintained Node.js, whichever runs the tests. */
async function build(directory: string, checkout = root): Promise<void> {
  const home = mkdtempSync(join(shareBuilds(), "node-"));
  const node = await inMachineNetwork(() => installNode(home, NEWEST_NODE));
  await succeed(checkout, node, "scripts/deb/main.mjs", directory);
}

/** The Debian package of this checkout, built once for all tests of a run. Only the caller may read it. */
export async function sharedDeb(): Promise<string> {
  return fileIn(await cached("deb", build, shareBuilds()));
}

/** Puts a copy of it into a directory; returns its path. */
export async function buildDeb(directory: string): Promise<string> {
  const deb = await sharedDeb();
  const copy = join(directory, basename(deb));
  cpSync(deb, copy);
  return copy;
}

/** Puts the Debian package of a release into a directory, built by that release's own script; returns its path. */
export async function releaseDeb(directory: string, commit = LATEST_RELEASE): Promise<string> {
  const program = releaseProgram(commit);
  const buildRelease = async (into: string) => {
    const source = mkdtempSync(join(shareBuilds(), "release-"));
    cpSync(program, source, { recursive: true, verbatimSymlinks: true });
    await succeed(root, "sh", "-c", 'git archive "$1" | tar -x -C "$2"', "sh", commit, source);
    await build(into, source);
  };
  const deb = fileIn(await cached(`deb-${commit}`, buildRelease, dirname(program)));
  const copy = join(directory, basename(deb));
  cpSync(deb, copy);
  return copy;
}

/**
 * Installs the tarball of the latest release with `npm install --global`, into a prefix below `directory`, and returns that.
 * A lab has no route to the registry, so its hosts copy the prefix.
 */
export async function installRelease(directory: string): Promise<string> {
  const prefix = join(directory, "npm-prefix");
  const tarball = await releaseTarball();
  const flags = ["--global", "--prefix", prefix, "--prefer-offline", "--no-audit", "--no-fund"];
  await succeed(directory, "sh", "-c", 'umask 022; npm install "$@"', "sh", ...flags, tarball);
  return prefix;
}

/** The tarball of the latest release, kept beside its program. Without the release in its history, this checkout stands in for it. */
export async function releaseTarball(): Promise<string> {
  let program: string;
  try {
    program = releaseProgram(LATEST_RELEASE);
  } catch (error) {
    if (!(error instanceof NoProgram)) throw error;
    console.log(`      with the tarball of this checkout: ${error.message}`);
    return fileIn(await cached("tarball", (directory) => pack(root, directory), shareBuilds()));
  }
  const packRelease = async (directory: string) => {
    const source = mkdtempSync(join(shareBuilds(), "release-"));
    cpSync(join(program, "dist", "src"), join(source, "dist", "src"), { recursive: true });
    await succeed(root, "sh", "-c", 'git archive "$1" | tar -x -C "$2"', "sh", LATEST_RELEASE, source);
    await pack(source, directory);
  };
  return fileIn(await cached(`tarball-${LATEST_RELEASE}`, packRelease, dirname(program)));
}

function pack(source: string, directory: string): Promise<string> {
  return succeed(directory, "npm", "pack", source, "--silent", "--ignore-scripts");
}

/** The only file of a directory. */
function fileIn(directory: string): string {
  return join(directory, ...readdirSync(directory));
}
