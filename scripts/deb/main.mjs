// Builds the Debian package of a built checkout, with the Node.js that runs this. It needs neither root nor a network.
// The argument: the directory for the package; default: the checkout. Prints the package's path.
import { spawnSync } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { copyPackage, licenceOf, productionPackages, readJson } from "./dependencies.mjs";
import { endOfLifeWarning } from "./end-of-life.mjs";

const here = dirname(fileURLToPath(import.meta.url));
const root = join(here, "..", "..");
const manifest = readJson(root, "package.json");
/** No version in it: the units that `holdfast install` writes name this directory, and outlast upgrades. */
const PROGRAM = "usr/lib/holdfast";
const DOCS = "usr/share/doc/holdfast";
/** For dpkg, a version with ~ is older than the one without. */
const VERSION = manifest.version.replace("-", "~");
/** Debian requires an address. The project has none. */
const MAINTAINER = "The Holdfast authors <holdfast@example.invalid>";
const COMPLETIONS = {
  bash: "usr/share/bash-completion/completions/holdfast",
  zsh: "usr/share/zsh/vendor-completions/_holdfast",
  fish: "usr/share/fish/vendor_completions.d/holdfast.fish",
};

const work = mkdtempSync(join(tmpdir(), "holdfast-deb-"));
const tree = join(work, "tree");
try {
  console.log(build(resolve(process.argv[2] ?? root)));
} catch (error) {
  console.error(`the Debian package is not built: ${error.message}`);
  process.exitCode = 1;
} finally {
  rmSync(work, { recursive: true, force: true });
}

function build(directory) {
  if (spawnSync("dpkg-shlibdeps", ["--version"]).error)
    throw new Error("dpkg-shlibdeps is missing. Next: on Debian, apt install dpkg-dev");
  if (String(process.config.variables.node_shared) === "true")
    throw new Error(
      `${process.execPath} needs libnode, so it cannot be packed. Next: make deb NODE=PATH, with a build from nodejs.org`,
    );
  const warning = endOfLifeWarning(process.versions.node, new Date());
  if (warning !== null) console.error(warning);
  const packages = productionPackages(root);
  addCopyright(packages);
  addProgram(packages);
  addCommands();
  addManual();
  addChangelog();
  write("usr/share/lintian/overrides/holdfast", readFileSync(join(here, "lintian-overrides")));
  const name = addControl();
  // Whatever the umask, and the modes in the checkout.
  run("chmod", "-R", "u=rwX,go=rX,a-s", tree);
  const file = join(directory, name);
  run("dpkg-deb", "--root-owner-group", "-Zzstd", "-z9", "--build", tree, file);
  return file;
}

function addCopyright(packages) {
  const prefix = dirname(dirname(process.execPath));
  const places = ["share/doc/nodejs/copyright", "LICENSE"].map((path) => join(prefix, path));
  const ofNode = places.find((path) => existsSync(path));
  if (ofNode === undefined)
    throw new Error(
      `the licence of Node.js is neither ${places.join(" nor ")}. Next: make deb NODE=PATH, with a build from nodejs.org`,
    );
  const sections = [
    `Holdfast ${manifest.version}\n\n${readFileSync(join(root, "LICENSE"), "utf8").trim()}`,
    `Node.js ${process.versions.node}\n\n${readFileSync(ofNode, "utf8").trim()}`,
    ...new Set(packages.map((path) => licenceOf(join(root, path)))),
  ];
  write(`${DOCS}/copyright`, `${sections.join(`\n\n${"=".repeat(80)}\n`)}\n`);
}

function addProgram(packages) {
  const program = join(tree, PROGRAM);
  mkdirSync(program, { recursive: true });
  const tarball = run("npm", "pack", root, "--silent", "--ignore-scripts").trim().split("\n").at(-1);
  run("tar", "-xf", tarball, "-C", program, "--strip-components=1", "--no-same-owner");
  for (const path of packages) copyPackage(join(root, path), join(program, path));
  // Dependencies are only loaded, so their own commands need no interpreter.
  run("find", join(program, "node_modules"), "-type", "f", "-exec", "chmod", "a-x", "{}", "+");
  // Not on the PATH, where it would hide the system's.
  copyFileSync(process.execPath, join(program, "node"));
}

function addCommands() {
  for (const [name, script] of Object.entries(manifest.bin)) {
    const lines = [
      "#!/bin/sh",
      'command=$(readlink -f "$0")',
      `program=\${command%/usr/bin/*}/${PROGRAM}`,
      `exec "$program/node" "$program/${script}" "$@"`,
    ];
    write(`usr/bin/${name}`, `${lines.join("\n")}\n`, 0o755);
  }
  for (const [shell, path] of Object.entries(COMPLETIONS))
    write(path, run(join(tree, "usr/bin/holdfast"), "completion", shell));
}

function addManual() {
  const pages = join(work, "man");
  mkdirSync(pages);
  run(process.execPath, join(root, "scripts", "command-reference.mjs"), "--man", pages);
  for (const page of readdirSync(pages))
    write(
      `usr/share/man/man${page.at(-1)}/${page}.gz`,
      gzipSync(readFileSync(join(pages, page)), { level: 9 }),
    );
  // The pages link to deploy/ and examples/, so they stay beside those.
  for (const name of ["README.md", "CHANGELOG.md", "docs", "deploy", "examples"])
    symlinkSync(`../../../lib/holdfast/${name}`, join(tree, DOCS, name));
}

/** In Debian's format, which `apt changelog` reads. */
function addChangelog() {
  const date = new Date().toUTCString().replace("GMT", "+0000");
  const parts = [
    `${manifest.name} (${VERSION}) unstable; urgency=medium`,
    `  * See /${DOCS}/CHANGELOG.md.`,
    ` -- ${MAINTAINER}  ${date}\n`,
  ];
  write(`${DOCS}/changelog.gz`, gzipSync(parts.join("\n\n"), { level: 9 }));
}

/** Returns the name of the package's file. */
function addControl() {
  const architecture = run("dpkg", "--print-architecture").trim();
  const fields = {
    Package: manifest.name,
    Version: VERSION,
    Architecture: architecture,
    Maintainer: MAINTAINER,
    "Installed-Size": Number.parseInt(run("du", "-sk", "--apparent-size", tree), 10),
    // `holdfast install` runs useradd, and its unit /bin/kill.
    Depends: `${libraries()}, passwd, procps`,
    // keepalived does not start without a configuration.
    Recommends: "keepalived, curl, nftables",
    Suggests: "ceph-fuse, ceph-common, glusterfs-server, iproute2, winbind, libgssapi-krb5-2",
    Section: "net",
    Priority: "optional",
    Description: [
      "clustered file server with transparent failover",
      "Holdfast serves shared storage over SMB 3, NFS 4.1, WebDAV and gRPC. Open",
      "files, locks and leases outlive the node that granted them.",
      ".",
      `This package has its own Node.js ${process.versions.node}. It starts nothing:`,
      `see /${DOCS}/docs/operating/setting-up.md.`,
    ].join("\n "),
  };
  const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}\n`);
  write("DEBIAN/control", lines.join(""));
  for (const script of ["preinst", "prerm"])
    write(`DEBIAN/${script}`, readFileSync(join(here, "guard.sh")), 0o755);
  return `${manifest.name}_${VERSION}_${architecture}.deb`;
}

/** Debian's packages that the runtime and the native modules need, with the versions that their symbols ask for. */
function libraries() {
  const program = join(tree, PROGRAM);
  const binaries = readdirSync(program, { recursive: true }).filter((path) => /^node$|\.node$/.test(path));
  // dpkg-shlibdeps runs only in a source package.
  mkdirSync(join(work, "debian"));
  writeFileSync(join(work, "debian", "control"), "");
  const said = run("dpkg-shlibdeps", "-O", ...binaries.map((path) => join(program, path)));
  return said.trim().replace("shlibs:Depends=", "");
}

function write(path, content, mode = 0o644) {
  mkdirSync(dirname(join(tree, path)), { recursive: true });
  writeFileSync(join(tree, path), content);
  chmodSync(join(tree, path), mode);
}

function run(command, ...args) {
  const { status, stdout, stderr, error } = spawnSync(command, args, { cwd: work, encoding: "utf8" });
  if (status === 0) return stdout;
  throw new Error(`${command}: ${error?.message ?? (stderr.trim() || `exit code ${status}`)}`);
}
