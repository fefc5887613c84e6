import assert from "node:assert/strict";
import { cpSync, readFileSync, rmSync } from "node:fs";
import { join, posix } from "node:path";
import { declarationsIn } from "../compat/declarations.js";
import { newDirectory, root, runIn, succeed } from "./npm.js";

interface Listing {
  readonly files: readonly { readonly path: string }[];
}

describe("what is packed", function () {
  this.timeout(60_000);
  let packed: string[];

  before(async () => {
    const said = await succeed(root, "npm", "pack", "--dry-run", "--json", "--ignore-scripts");
    // An object by name since npm 12, a list before.
    const [listing] = Object.values(JSON.parse(said) as Listing[]);
    packed = listing?.files.map((file) => file.path) ?? [];
  });

  it("has all that its package.json promises, and the licence", () => {
    const { exports, bin } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
      exports: Record<string, string | Record<string, string>>;
      bin: Record<string, string>;
    };
    const promised = [...Object.values(exports), bin].flatMap((entry) =>
      typeof entry === "string" ? [entry] : Object.values(entry),
    );
    for (const path of [...promised, "LICENSE", "dist/src/gen/holdfast.d.ts"])
      assert.ok(packed.includes(posix.normalize(path)), path);
  });

  it("has whatever its pages link to", () => {
    const pages = packed.filter((path) => path.endsWith(".md"));
    assert.ok(pages.includes("README.md") && pages.includes("docs/operating/operations.md"));
    const missing = pages.flatMap((page) =>
      linksOf(page).filter((path) => !packed.some((each) => each === path || each.startsWith(`${path}/`))),
    );
    assert.deepEqual(missing, []);
  });

  it("has the declarations that its entry points reach, and no others", () => {
    const own = packed.filter((path) => path.endsWith(".d.ts") && !path.includes("/protobufjs/"));
    const reached = Object.keys(declarationsIn(root)).map((path) => `dist/src/${path}`);
    assert.deepEqual(new Set(own), new Set(reached));
  });

  it("has every module that its modules import, or start as a thread or process", () => {
    const modules = packed.filter((path) => /^dist\/.*\.js$/.test(path));
    const used = modules.flatMap((path) =>
      namedIn(path, /(?:(?:from |import ?\(?)"(?=\.)|new URL\(")([^"]+\.js)"/g),
    );
    assert.ok(used.includes("dist/src/bundle/tables-thread.js"));
    assert.deepEqual(
      used.filter((path) => !packed.includes(path)),
      [],
    );
  });

  it("has chunks that load in any order: no cycle, and none waits for the command that imports it", () => {
    const chunks = packed.filter((path) => path.startsWith("dist/src/bundle/"));
    const imports = new Map(chunks.map((path) => [path, namedIn(path, /^import .*"(\.\/[^"]+)";$/gm)]));
    assert.ok(imports.get("dist/src/bundle/holdfast.js")?.length);
    for (const chunk of chunks) {
      const reached = new Set(imports.get(chunk));
      for (const path of reached) for (const next of imports.get(path) ?? []) reached.add(next);
      assert.ok(!reached.has(chunk) && !reached.has("dist/src/bundle/holdfast.js"), chunk);
    }
  });

  it("has a client that loads the router and the balancer only when they are used", () => {
    const loaded = new Set(["dist/src/bundle/client.js"]);
    for (const path of loaded)
      for (const next of namedIn(path, /^import .*"(\.\/[^"]+)";$/gm)) loaded.add(next);
    const chunks = packed.filter((path) => path.startsWith("dist/src/bundle/"));
    const lazy = chunks.filter((path) =>
      /\bKey(Router|Balancer|Peers) = class\b|^class Key(Router|Balancer|Peers)\b/m.test(
        readFileSync(join(root, path), "utf8"),
      ),
    );
    assert.ok(lazy.length > 0);
    assert.deepEqual(
      lazy.filter((path) => loaded.has(path)),
      [],
    );
  });

  it("has no source maps, since it has no sources", () => {
    assert.deepEqual(
      packed.filter((path) => path.endsWith(".map")),
      [],
    );
  });

  it("knows which Node is too old for it", async () => {
    const { isOlder } = (await import(new URL("../../../bin/start.js", import.meta.url).href)) as {
      isOlder: (version: string, range: string) => boolean;
    };
    for (const version of ["18.20.8", "20.9.0", "20.18.3", "9.99.0"])
      assert.ok(isOlder(version, ">=20.19"), version);
    for (const version of ["20.19.0", "20.20.2", "22.0.0", "100.1.0"])
      assert.ok(!isOlder(version, ">=20.19"), version);
  });

  it("says in one line that it is not built", async () => {
    const directory = newDirectory();
    try {
      cpSync(join(root, "bin"), join(directory, "bin"), { recursive: true });
      cpSync(join(root, "package.json"), join(directory, "package.json"));
      const command = [process.execPath, "bin/holdfast.js", "status"] as const;
      const installed = await runIn(directory, ...command);
      assert.match(installed.stderr, /^holdfast: not built: .*Next: npm install .*\n$/);
      cpSync(join(root, "Makefile"), join(directory, "Makefile"));
      const checkout = await runIn(directory, ...command);
      assert.deepEqual([checkout.code, checkout.stderr], [1, "holdfast: not built yet. Next: make build\n"]);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});

/** The files that a module names in the first group of `pattern`. */
function namedIn(module: string, pattern: RegExp): string[] {
  const matches = readFileSync(join(root, module), "utf8").matchAll(pattern);
  return [...matches].map(([, to = ""]) => posix.join(posix.dirname(module), to));
}

/** The files and directories that a page links to. */
function linksOf(page: string): string[] {
  // What looks like a link in a program is none.
  const text = readFileSync(join(root, page), "utf8").replaceAll(/^```.*?^```/gms, "");
  const targets = [...text.matchAll(/\]\(([^)#]+)[^)]*\)/g)].map(([, to = ""]) => to);
  return targets.filter((to) => !/^[a-z]+:/.test(to)).map((to) => posix.join(posix.dirname(page), to));
}
