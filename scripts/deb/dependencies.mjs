// The npm packages that the Debian package carries, and their licences.
import { cpSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { basename, join, relative } from "node:path";

const PLATFORM = `${process.platform}-${process.arch}`;
/** Paths in a package that no program loads: sources, documents, tests, and native code for other systems. */
const UNUSED = new RegExp(
  [
    /\.(map|[cm]?ts|md|cc|hh?|gyp)$/.source,
    /^(node_modules|tests?|docs?|examples?|benchmarks?|deps|vendor|musl_\w+|\..*)$/.source,
    `^prebuilds/(?!${PLATFORM}(/|$))`,
  ].join("|"),
);
const LICENCE = /^(licen[cs]e|copying|notice)\b/i;

export const readJson = (...path) => JSON.parse(readFileSync(join(...path), "utf8"));

/** The lockfile's packages for production on this system, as paths below `root`. Throws unless they are installed at its versions. */
export function productionPackages(root) {
  const allows = (list, value) => list?.includes(value) ?? true;
  const locked = Object.entries(readJson(root, "package-lock.json").packages).filter(
    ([path, { dev, os, cpu }]) =>
      path !== "" && !dev && allows(os, process.platform) && allows(cpu, process.arch),
  );
  for (const [path, { version }] of locked)
    if (!existsSync(join(root, path)) || readJson(root, path, "package.json").version !== version)
      throw new Error(
        `${path} is not installed at version ${version}. Next: npm ci --ignore-scripts --include=optional`,
      );
  return locked.map(([path]) => path);
}

export function copyPackage(from, to) {
  cpSync(from, to, { recursive: true, filter: (path) => !UNUSED.test(relative(from, path)) });
}

/** With the licences of the code that is compiled into it. */
export function licenceOf(directory) {
  const { name, version, license, author } = readJson(directory, "package.json");
  const texts = readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((path) => LICENCE.test(basename(path)) && !path.startsWith("node_modules/"))
    .sort()
    .map((path) => `--- ${path}\n\n${readFileSync(join(directory, path), "utf8").trim()}`);
  const head = [
    `${name} ${version}`,
    license && `Licence: ${license}`,
    author && `Author: ${author.name ?? author}`,
  ];
  return [head.filter(Boolean).join("\n"), ...texts].join("\n\n");
}
