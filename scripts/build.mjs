// One build: protobuf code, TypeScript, the bundle, the `holdfast` command for npx in this checkout. What is built already is
// left alone. Where the packages that this takes are missing, it fails; with --install, as `npm pack` asks it, they are installed
// first; with --if-installed, as npm asks it wherever it puts this folder into use, nothing is built.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { shorten } from "./shorten.mjs";

const root = join(dirname(fileURLToPath(import.meta.url)), "..");
const compiler = join(root, "node_modules", "typescript", "bin", "tsc");
const page = join("src", "console", "page");
const compiled = ["src", "test", "bench", "examples"];
/** Parts of the product beside `src`. */
const shipped = ["proto", "bin", "deploy"];
/** Names what `dist` was made of. */
const stamp = join(root, "dist", ".sources");

const sources = digest([...compiled, ...shipped, "scripts", "tsconfig.json", "package-lock.json"]);
if (!existsSync(stamp) || readFileSync(stamp, "utf8") !== sources) await build();
link();

async function build() {
  if (!existsSync(compiler)) install();
  rmSync(stamp, { force: true });
  run(process.execPath, join(root, "scripts", "gen-proto.mjs"));
  // Apart, because comments belong in the declarations, where editors show them, and only make the JavaScript larger.
  run(process.execPath, compiler, "-p", ".", "--emitDeclarationOnly");
  const plain = ["--noCheck", "--declaration", "false", "--removeComments"];
  run(process.execPath, compiler, "-p", ".", ...plain, "--tsBuildInfoFile", join("dist", ".tsbuildinfo-js"));
  // The console's page runs in browsers, whose types the rest must not see.
  run(process.execPath, compiler, "-p", page);
  for (const file of ["index.html", "style.css", "pages.css"])
    cpSync(join(root, page, file), join(root, "dist", page, file));
  removeOrphans();
  const messages = join("src", "gen", "holdfast.js");
  writeFileSync(join(root, "dist", messages), shorten(readFileSync(join(root, messages), "utf8")));
  // Imported here, where the bundler is known to be installed.
  await (await import("./bundle.mjs")).bundle(join(root, "dist", "src"));
  ignoreInternalFiles();
  // Tells two builds apart: equal where the sources and the packages are, whatever else differs.
  const id = digest(["src", ...shipped, "package-lock.json"]).slice(0, 8);
  writeFileSync(join(root, "dist", "src", "build-id"), `${id}\n`);
  writeFileSync(stamp, sources);
}

function install() {
  const why = "the compiler is not installed. Next: make build";
  if (process.argv.includes("--if-installed")) fail(why, 0);
  if (!process.argv.includes("--install")) fail(why);
  // Settings of the npm that runs this reach the inner one as well; these would keep it from its work.
  const despite = ["--include=dev", "--include=optional", "--no-dry-run", "--no-global"];
  run("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error", ...despite);
}

/** What it prints goes to stderr: on stdout `npm pack` names its file. */
function run(command, ...args) {
  try {
    // On Windows npm is a script.
    const shell = command === "npm" && process.platform === "win32";
    execFileSync(command, args, { cwd: root, stdio: ["ignore", 2, 2], shell });
  } catch (error) {
    fail(`${command} ${args.join(" ")}: ${error.message}`);
  }
}

function fail(why, exitCode = 1) {
  process.stderr.write(`holdfast is not built: ${why}\n`);
  process.exit(exitCode);
}

/** Of the names and the bytes of all files there. A container is built without some of them. */
function digest(names) {
  const hash = createHash("sha256");
  const paths = names.map((name) => join(root, name)).filter((path) => existsSync(path));
  const files = paths.flatMap((path) => (statSync(path).isFile() ? [path] : filesIn(path)));
  for (const file of files.map((path) => relative(root, path)).sort((a, b) => (a < b ? -1 : 1)))
    if (!file.startsWith(join("src", "gen")))
      hash
        .update(`${file}\0`)
        .update(readFileSync(join(root, file)))
        .update("\0");
  return hash.digest("hex");
}

/** The compiler leaves what it once made of a file that is gone: a test that still runs, a module that is still shipped. */
function removeOrphans() {
  const dist = join(root, "dist");
  const outputs = compiled.map((name) => join(dist, name)).filter((path) => existsSync(path));
  for (const file of outputs.flatMap(filesIn)) {
    const copied = join(root, relative(dist, file));
    const source = copied.replace(/(\.js|\.d\.ts|\.js\.map)$/, ".ts");
    if (!existsSync(copied) && !existsSync(source)) rmSync(file);
  }
}

/** A package has the declarations that its entry points reach, and no module that the bundle replaces. */
function ignoreInternalFiles() {
  const top = join(root, "dist", "src");
  const { exports } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const reached = new Set(Object.values(exports).flatMap(({ types }) => (types ? [join(root, types)] : [])));
  for (const file of reached)
    for (const [, target] of readFileSync(file, "utf8").matchAll(/(?:from |import ?\(?)"(\.[^"]+)\.js"/g))
      reached.add(join(dirname(file), `${target}.d.ts`));
  // One list for each directory, because npm matches every file against every line that applies to it.
  for (const directory of new Set(filesIn(top).map((file) => dirname(file)))) {
    const name = relative(top, directory).replaceAll(sep, "/");
    // The declarations of protobufjs are few, and import each other in their own way.
    if (name.startsWith("gen/")) continue;
    const modules = ["bundle", "gen", "wire", "console/page"].includes(name) ? [] : ["/*.js"];
    const kept = [...reached].filter((file) => dirname(file) === directory);
    const lines = [...modules, "/*.d.ts", ...kept.map((file) => `!/${basename(file)}`)];
    writeFileSync(join(directory, ".npmignore"), `${lines.join("\n")}\n`);
  }
}

function filesIn(folder) {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    return entry.isDirectory() ? filesIn(path) : [path];
  });
}

function link() {
  // Windows lets few users make links; there the command is `node bin/holdfast.js`.
  if (process.platform === "win32") return;
  const bin = join(root, "node_modules", ".bin");
  const command = join(bin, "holdfast");
  if (existsSync(command)) return;
  mkdirSync(bin, { recursive: true });
  rmSync(command, { force: true });
  symlinkSync(join("..", "..", "bin", "holdfast.js"), command);
}
