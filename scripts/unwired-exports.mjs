// A test of a function that the product never calls proves nothing about the product. This finds such exports of src.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

const PRODUCT = ["src", "bin", "scripts"];
/** They wire only src/testing, which is there for them. */
const TESTS = ["test", "bench"];
/** The product calls the hook that this sets, and only tests set one. */
const TEST_HOOK = [join("src", "filenode", "crash-points.ts"), "setCrashHook"];

const COMMENTS = /^\s*\/\*[^]*?\*\/|(^|\s)\/\/.*/gm;
const DECLARED =
  /^export (?:abstract |async )?(?:function\*?|const|let|class|enum|interface|type) ([\w$]+)/gm;
const LISTED = /^(import|export) (?:type )?(\{[^}]*\}|\*(?: as \w+)?) from "(\.[^"]*)"/gm;
/** Paths of modules that are loaded at run time. */
const LOADED = /\bimport\(\s*"(\.[^"]*)"/g;

const wordsOf = (code) => code.match(/[\w$]+/g) ?? [];
const sourceOf = (path) => path.replace(/^dist\//, "").replace(/\.(js|d\.ts)$/, ".ts");

function modulesIn(root, directory) {
  if (directory === join("src", "gen") || !existsSync(join(root, directory))) return [];
  return readdirSync(join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) return modulesIn(root, path);
    return /\.(ts|m?js)$/.test(path) ? [parse(path, readFileSync(join(root, path), "utf8"))] : [];
  });
}

/** `imports` and `forwards` have [module, name there, name here]; "*" stands for all names. */
function parse(path, text) {
  const code = text.replace(COMMENTS, "");
  const module = { path, code, imports: [], forwards: [] };
  const target = (relative) => sourceOf(join(dirname(path), relative));
  for (const [, keyword, list, from] of code.matchAll(LISTED)) {
    if (keyword === "import" && list.startsWith("*"))
      module.imports.push(
        ...membersUsed(code, list.slice("* as ".length)).map((name) => [target(from), name]),
      );
    else if (list.startsWith("*")) module.forwards.push([target(from), "*", "*"]);
    else
      for (const [, name, alias = name] of list.matchAll(/(?:\btype )?([\w$]+)(?: as ([\w$]+))?/g))
        module[keyword === "import" ? "imports" : "forwards"].push([target(from), name, alias]);
  }
  // Of a module that is loaded, every name counts that the importer has anywhere.
  for (const [, from] of code.matchAll(LOADED))
    for (const name of new Set(wordsOf(code))) module.imports.push([target(from), name]);
  return module;
}

/** A namespace that is passed on as a whole uses all of them. */
function membersUsed(code, namespace) {
  const uses = code
    .replace(LISTED, "")
    .matchAll(new RegExp(`(?<![\\w$])${namespace}\\b(?:\\.([\\w$]+))?`, "g"));
  return [...uses].map(([, name = "*"]) => name);
}

/** One line for each export that neither its own module nor another part of the product uses, and that is not public. */
export function unwiredExports(root) {
  const product = new Map(PRODUCT.flatMap((top) => modulesIn(root, top)).map((each) => [each.path, each]));
  const wired = new Set();
  const wire = (path, name) => {
    if (wired.has(`${path} ${name}`)) return;
    wired.add(`${path} ${name}`);
    for (const [from, there, here] of product.get(path)?.forwards ?? [])
      if (here === "*" || here === name || name === "*") wire(from, here === "*" ? name : there);
  };
  wire(...TEST_HOOK);
  const manifest = join(root, "package.json");
  const entries = existsSync(manifest) ? JSON.parse(readFileSync(manifest, "utf8")).exports : {};
  for (const { types } of Object.values(entries)) if (types) wire(sourceOf(join(types)), "*");
  for (const { imports } of product.values()) for (const [from, name] of imports) wire(from, name);
  for (const { imports } of TESTS.flatMap((top) => modulesIn(root, top)))
    for (const [from, name] of imports) if (from.startsWith(join("src", "testing"))) wire(from, name);

  return [...product.values()].flatMap(({ path, code }) => {
    if (!path.startsWith("src") || wired.has(`${path} *`)) return [];
    const isUsedHere = (name) => wordsOf(code).filter((word) => word === name).length > 1;
    return [...code.matchAll(DECLARED)]
      .filter(([, name]) => !wired.has(`${path} ${name}`) && !isUsedHere(name))
      .map(
        ([, name]) => `${path}: the product does not use ${name}; wire it, remove it, or move it to test/`,
      );
  });
}
