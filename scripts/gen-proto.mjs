// Generates src/gen from proto/: static protobufjs code, plain ES modules, no download; and the part of protobufjs that it runs on.
import { execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { basename, dirname, join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { brotliCompressSync } from "node:zlib";

const root = join(dirname(fileURLToPath(import.meta.url)), "..");
const protoDir = join(root, "proto", "holdfast", "v1");
const outDir = join(root, "src", "gen");
const files = readdirSync(protoDir)
  .filter((name) => name.endsWith(".proto"))
  .sort()
  .map((name) => join(protoDir, name));
const require = createRequire(import.meta.url);
const inPackage = (name, path) => join(dirname(require.resolve(`${name}/package.json`)), path);
const reflection = (version) =>
  inPackage("@grpc/reflection", `build/proto/grpc/reflection/${version}/reflection.proto`);
const health = inPackage("grpc-health-check", "proto/health/v1/health.proto");
/** Written last, so a run that was interrupted is repeated. */
const dts = join(outDir, "holdfast.d.ts");
const scripts = ["gen-proto.mjs", "descriptors.mjs"].map((name) => join(root, "scripts", name));

const newest = Math.max(
  ...[...files, ...scripts, join(root, "package-lock.json")].map((file) => statSync(file).mtimeMs),
);
if (!existsSync(dts) || statSync(dts).mtimeMs <= newest) {
  rmSync(outDir, { recursive: true, force: true });
  mkdirSync(outDir, { recursive: true });
  copyRuntime();
  const copies = mkdtempSync(join(tmpdir(), "holdfast-proto-"));
  try {
    await generateDescriptors();
    generate("grpc", [health, reflection("v1")], ["--root", "grpc", "--no-convert"]);
    generate(
      "holdfast",
      files.map((file) => copyWithJsonNames(file, copies)),
      ["-p", copies],
    );
  } finally {
    rmSync(copies, { recursive: true });
  }
}
// The compiler passes these by: it copies neither JavaScript nor declarations.
cpSync(outDir, join(root, "dist", "src", "gen"), { recursive: true });

/** Java cannot have a field named `descriptor`. Such a field keeps that name in JSON, and in the package's exported types. */
function copyWithJsonNames(file, directory) {
  const copy = join(directory, relative(join(root, "proto"), file));
  const text = readFileSync(file, "utf8");
  mkdirSync(dirname(copy), { recursive: true });
  writeFileSync(copy, text.replace(/\w+ = (\d+) \[json_name = "(\w+)"\]/g, "$2 = $1"));
  return copy;
}

async function generateDescriptors() {
  // Only now: `copyRuntime` copies all of protobufjs that has been loaded.
  const { describe } = await import("./descriptors.mjs");
  const described = describe({
    ...Object.fromEntries(files.map((file) => [`holdfast/v1/${basename(file)}`, file])),
    "grpc/health/v1/health.proto": health,
    "grpc/reflection/v1/reflection.proto": reflection("v1"),
    "grpc/reflection/v1alpha/reflection.proto": reflection("v1alpha"),
  });
  // One string, because that costs a start almost nothing; compressed, because few installations ever read it.
  const packed = brotliCompressSync(JSON.stringify(described)).toString("base64");
  writeFileSync(join(outDir, "descriptors.js"), `export const packedDescriptors = "${packed}";\n`);
  writeFileSync(join(outDir, "descriptors.d.ts"), "export declare const packedDescriptors: string;\n");
}

function generate(module, copies, flags) {
  const js = join(outDir, `${module}.js`);
  const types = join(outDir, `${module}.d.ts`);
  const bin = (name) => join(root, "node_modules", "protobufjs-cli", "bin", name);
  const run = (name, args) =>
    execFileSync(process.execPath, [bin(name), ...args], {
      cwd: root,
      stdio: ["ignore", "inherit", "inherit"],
    });
  const staticArgs = [
    "-t",
    "static-module",
    "-w",
    "esm",
    "--es6",
    "--dependency",
    "./protobufjs/minimal.js",
    "--force-number",
    "--no-service",
    "--no-verify",
    "--no-delimited",
    ...flags,
  ];
  run("pbjs", [...staticArgs, "-o", js, ...copies]);
  writeFileSync(js, withoutBodies(readFileSync(js, "utf8")));
  run("pbts", ["-o", types, js]);
  const declarations = readFileSync(types, "utf8")
    // What they say of a field is its name once more.
    .replace(/\/\*\*[^]*?\*\/\n+/g, "")
    .replaceAll("holdfast.v1.", "v1.")
    .replace(/^import Long = require\("long"\);$/m, "")
    .replace('from "protobufjs"', 'from "./protobufjs/minimal.js"');
  // Comments serve pbts alone. Without them and its indentation the module is a fifth of the size, which every start of a
  // process and every installation pays for.
  run("pbjs", [...staticArgs, "--no-comments", "-o", js, ...copies]);
  writeFileSync(js, withoutIndentation(readFileSync(js, "utf8")));
  writeFileSync(types, withoutIndentation(declarations));
}

/** pbts reads only the comments, and would spend most of the build on parsing the methods. */
function withoutBodies(code) {
  return code.replace(/^( +)([\w$.]+ = function\b.*\{)\n[^]*?^\1\};$/gm, "$1$2};");
}

function withoutIndentation(code) {
  return code.replace(/^\s+/gm, "");
}

/**
 * `src/wire` changes how protobufjs reads and writes 64-bit fields. In a copy of its own that does not reach a program that
 * uses protobufjs too, and what such a program sets does not reach Holdfast.
 */
function copyRuntime() {
  const from = dirname(require.resolve("protobufjs/package.json"));
  const to = join(outDir, "protobufjs");
  // Half of it is comments on an API that programs do not call.
  const copy = (name) => {
    cpSync(join(from, name), join(to, name));
    const text = readFileSync(join(to, name), "utf8");
    writeFileSync(join(to, name), text.replace(/^ *\/\*\*[^]*?\*\//gm, "").replace(/\n{2,}/g, "\n"));
  };
  require("protobufjs/minimal.js");
  for (const file of Object.keys(require.cache)) if (file.startsWith(from + sep)) copy(relative(from, file));
  for (const name of ["minimal.d.ts", "index.d.ts"]) copy(name);
  cpSync(join(from, "LICENSE"), join(to, "LICENSE"));
  writeFileSync(join(to, "package.json"), '{ "type": "commonjs" }\n');
}
