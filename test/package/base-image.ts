import { execFileSync } from "node:child_process";
import { existsSync, lstatSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { succeed } from "./npm.js";

const UNNEEDED =
  /^\/usr\/share\/(doc|man|info|locale|lintian|zoneinfo)\/|\/gconv\/|^\/(dev|proc|sys|run|tmp)\//;
/** What packages create when they are configured. */
const CREATED = {
  "etc/passwd": "root:x:0:0::/root:/bin/sh\n_apt:x:42:65534::/nonexistent:/usr/sbin/nologin\n",
  "etc/group": "root:x:0:\nnogroup:x:65534:\n",
  "var/lib/dpkg/info/format": "1\n",
};

interface Package {
  /** As dpkg knows it, with its architecture where it needs one. */
  readonly name: string;
  readonly isEssential: boolean;
  /** For each dependency, its alternatives. */
  readonly needs: readonly string[][];
}

const dpkgQuery = (...args: string[]) =>
  execFileSync("dpkg-query", args, { encoding: "utf8", maxBuffer: Number.POSITIVE_INFINITY });
const namesIn = (text: string, separator: string) =>
  text.split(separator).map((each) => each.trim().split(/[ :]/)[0] ?? "");

/** This machine's packages, by their names and by those that they provide. */
function installedPackages(): Map<string, Package> {
  const format =
    "${db:Status-Status}\t${binary:Package}\t${Essential}\t${Provides}\t${Pre-Depends},${Depends}\n";
  const native = execFileSync("dpkg", ["--print-architecture"], { encoding: "utf8" }).trim();
  const packages = new Map<string, Package>();
  for (const line of dpkgQuery("--show", "--showformat", format).split("\n")) {
    const [status, name = "", essential, provides = "", depends = ""] = line.split("\t");
    const [plain = "", architecture = native] = name.split(":");
    if (status !== "installed" || architecture !== native) continue;
    const needs = depends.split(",").flatMap((each) => (each === "" ? [] : [namesIn(each, "|")]));
    const found = { name, isEssential: essential === "yes", needs };
    packages.set(plain, found);
    for (const other of namesIn(provides, ","))
      if (other !== "" && !packages.has(other)) packages.set(other, found);
  }
  return packages;
}

/**
 * Writes the tar file of a small Debian system: this machine's essential packages, apt, `wanted`, and their dependencies. It takes
 * neither a registry nor a mirror.
 */
export async function writeBaseSystem(file: string, wanted: readonly string[]): Promise<void> {
  const installed = installedPackages();
  const pick = (names: readonly string[]): Package => {
    const [found] = names.flatMap((name) => installed.get(name) ?? []);
    if (found === undefined) throw new Error(`the base image needs: apt-get install ${names[0]}`);
    return found;
  };
  const chosen = new Set([...installed.values()].filter(({ isEssential }) => isEssential));
  for (const name of ["apt", ...wanted]) chosen.add(pick([name]));
  for (const { needs } of chosen) for (const alternatives of needs) chosen.add(pick(alternatives));
  const names = [...chosen].map(({ name }) => name);

  const own = `${file}.d`;
  const records = names.map((name) => `var/lib/dpkg/info/${name}.list`);
  const lists = records.map((path) => [path, readFileSync(`/${path}`, "utf8")] as const);
  const files = {
    ...CREATED,
    ...Object.fromEntries(lists),
    "var/lib/dpkg/status": dpkgQuery("--status", ...names),
  };
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(own, path)), { recursive: true });
    writeFileSync(join(own, path), text);
  }
  const paths = lists
    .flatMap(([, text]) => text.split("\n"))
    .filter((path) => path.length > 2 && !UNNEEDED.test(path) && existsSync(dirname(path)))
    // Packages list /bin/sh, and /bin is a link.
    .map((path) => join(realpathSync(dirname(path)), basename(path)))
    .filter((path) => lstatSync(path, { throwIfNoEntry: false }) !== undefined);
  writeFileSync(`${file}.list`, [...new Set(paths)].map((path) => `.${path}\n`).join(""));
  const ofMachine = ["-C", "/", "--no-recursion", "-T", `${file}.list`];
  await succeed("/", "tar", "-cf", file, ...ofMachine, "-C", own, ...Object.keys(files));
}
