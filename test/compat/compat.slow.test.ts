import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { runIn, succeed } from "../package/npm.js";
import {
  type Declarations,
  declarationsIn,
  ENTRIES,
  recorded,
  type Release,
  RELEASES,
  ROOT,
} from "./declarations.js";
import { everyExport, rebound } from "./every-export.js";
import { GROWN } from "./grown.js";

const OPTIONS = {
  target: "es2022",
  module: "nodenext",
  types: ["node"],
  strict: true,
  exactOptionalPropertyTypes: true,
  skipLibCheck: true,
  rootDir: ".",
};

describe("programs of earlier releases", () => {
  const project = mkdtempSync(join(tmpdir(), "holdfast-compat-"));
  /** Where the compiler has a complaint: "release/file", and the name of the check or else the complaint. */
  let complaints: { file: string; check: string; said: string }[];

  function write(path: string, text: string): void {
    mkdirSync(dirname(join(project, path)), { recursive: true });
    writeFileSync(join(project, path), text);
  }

  function writeTree(directory: string, declarations: Declarations): void {
    for (const [path, text] of Object.entries(declarations)) write(join(directory, path), text);
  }

  /** The handwritten program, once against this package and once against the declarations of its own release. */
  function writeRelease(release: Release, present: Declarations): void {
    const then = recorded(release);
    const program = readFileSync(join(ROOT, "test/compat/programs", `${release}.mts`), "utf8");
    writeTree(`${release}/then`, rebound(then, present));
    write(`${release}/every.ts`, everyExport(then));
    write(`${release}/own.ts`, program);
    writeTree(`${release}/as-released`, then);
    const entry = new RegExp(`"holdfast/(${ENTRIES.join("|")})"`, "g");
    write(`${release}/own-then.ts`, program.replace(entry, '"./as-released/$1/index.js"'));
  }

  before(async () => {
    write("package.json", '{ "type": "module" }');
    write("tsconfig.json", JSON.stringify({ compilerOptions: OPTIONS, include: ["*/*.ts"] }));
    mkdirSync(join(project, "node_modules"));
    symlinkSync(ROOT, join(project, "node_modules", "holdfast"));
    for (const name of ["@types", "@grpc", "protobufjs"])
      symlinkSync(join(ROOT, "node_modules", name), join(project, "node_modules", name));
    const present = declarationsIn(ROOT);
    for (const release of RELEASES) writeRelease(release, present);
    const compiler = join(ROOT, "node_modules/typescript/bin/tsc");
    const { stdout, stderr } = await runIn(project, process.execPath, compiler, "--pretty", "false");
    assert.equal(stderr, "");
    complaints = stdout.split(/\n(?=\S)/).flatMap((said) => {
      if (said.trim() === "") return [];
      const [, file = "", line] = /^(.+?)\((\d+),\d+\): /.exec(said) ?? assert.fail(said);
      const text = readFileSync(join(project, file), "utf8").split("\n")[Number(line) - 1] ?? "";
      return [{ file, check: / \/\/ (.*)$/.exec(text)?.[1] ?? text, said }];
    });
  });
  after(() => rmSync(project, { recursive: true, force: true }));

  it("compile, but for the types that have grown", () => {
    const broken = complaints.filter(({ file, check }) => !GROWN[dirname(file) as Release]?.includes(check));
    if (broken.length > 0) assert.fail(broken.map(({ check, said }) => `${check}\n${said}`).join("\n\n"));
  });

  for (const release of RELEASES) {
    it(`${release}: every type that is listed as grown has grown`, () => {
      const found = complaints.filter(({ file }) => dirname(file) === release).map(({ check }) => check);
      assert.deepEqual(
        GROWN[release].filter((check) => !found.includes(check)),
        [],
      );
    });

    for (const program of ["every", "own"])
      it(`${release}: ${program}.ts runs`, () =>
        succeed(project, process.execPath, `${release}/${program}.js`));
  }
});
