import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { Handle, Session } from "../../src/client/index.js";
import { describeMetrics } from "../../src/node/telemetry.js";
import { PromMeter } from "../../src/runtime/index.js";

const read = (path: string) => readFileSync(path, "utf8");
const filesBelow = (directory: string) =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
const isPage = (path: string) => path.endsWith(".md");
const PAGES = filesBelow("docs").filter(isPage);

/** As GitHub makes it. */
const anchorOf = (title: string) =>
  title
    .toLowerCase()
    .replaceAll(/[^\w -]/g, "")
    .replaceAll(" ", "-");
const anchorsOf = (page: string) =>
  [
    ...read(page)
      .replaceAll(/^```.*?^```/gms, "")
      .matchAll(/^#+ (.*)/gm),
  ].map(([, title = ""]) => anchorOf(title));

describe("the manual", () => {
  it("links only to files and headings that exist", () => {
    const broken = [...readdirSync(".").filter(isPage), ...PAGES].flatMap((page) =>
      [...read(page).matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)/g)].flatMap(([link, path, anchor]) => {
        const target = path ? join(dirname(page), path) : page;
        const isThere = existsSync(target) && (anchor === undefined || anchorsOf(target).includes(anchor));
        return isThere ? [] : [`${page}: ${link}`];
      }),
    );
    assert.deepEqual(broken, []);
  });

  it("has an index that leads to every page", () => {
    const index = read("docs/README.md");
    assert.deepEqual(
      PAGES.filter((page) => !index.includes(`](${relative("docs", page)})`)),
      ["docs/README.md"],
    );
  });

  it("has at most 20 pages in a directory", () => {
    const directories = PAGES.map(dirname);
    const isFull = (directory: string) => directories.filter((each) => each === directory).length > 20;
    assert.deepEqual([...new Set(directories)].filter(isFull), []);
  });

  it("has each page and section that the program and its deployment files name", () => {
    // A section is named as `docs/PAGE.md#anchor`, or as `"Title" in docs/PAGE.md`.
    const NAMED = /(?:"([A-Z][\w ]+)" in )?\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g;
    const named = ["src", "deploy", "scripts", "examples", "proto"]
      .flatMap(filesBelow)
      .filter((file) => !file.startsWith("src/gen/"))
      .flatMap((file) =>
        [...read(file).matchAll(NAMED)].map(([, title, page = "", anchor]) => ({
          file,
          page,
          anchor: title === undefined ? anchor : anchorOf(title),
        })),
      );
    assert.ok(named.some(({ anchor }) => anchor !== undefined));
    assert.deepEqual(
      named.filter(
        ({ page, anchor }) =>
          !existsSync(page) || (anchor !== undefined && !anchorsOf(page).includes(anchor)),
      ),
      [],
    );
  });

  it("lists every metric that has a help text", () => {
    const meter = new PromMeter();
    const names: string[] = [];
    meter.describe = (name) => void names.push(name.replace(/_ms$/, "_seconds"));
    describeMetrics(meter);
    const page = read("docs/reference/metrics.md");
    assert.ok(names.includes("raft_term"));
    assert.deepEqual(
      names.filter((name) => !page.includes(`\`${name}\``) && !page.includes(`\`${name}_total\``)),
      [],
    );
  });

  it("lists every method and property of Session and Handle", () => {
    const [, ofSession = "", ofHandle = ""] =
      read("docs/coding/library.md").split(/^## (?:Session|Handle)$/m);
    const missing = (prototype: object, section: string) =>
      Object.getOwnPropertyNames(prototype).filter(
        (name) => name !== "constructor" && !new RegExp(`\`${name}[(\`]`).test(section),
      );
    assert.deepEqual(missing(Session.prototype, ofSession), []);
    assert.deepEqual(missing(Handle.prototype, ofHandle), []);
  });
});
