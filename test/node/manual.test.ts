import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { Handle, Session } from "../../src/client/index.js";
import { describeMetrics } from "../../src/node/telemetry.js";
import { PromMeter } from "../../src/runtime/index.js";

const read = (path: string) => readFileSync(path, "utf8");
const pagesIn = (directory: string) =>
  readdirSync(directory).flatMap((name) => (name.endsWith(".md") ? [join(directory, name)] : []));

/** As GitHub makes them. */
const anchorsOf = (page: string) =>
  [...read(page).matchAll(/^#+ (.*)/gm)].map(([, title = ""]) =>
    title
      .toLowerCase()
      .replaceAll(/[^\w -]/g, "")
      .replaceAll(" ", "-"),
  );

describe("the manual", () => {
  it("links only to files and headings that exist", () => {
    const broken = [...pagesIn("."), ...pagesIn("docs")].flatMap((page) =>
      [...read(page).matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)/g)].flatMap(([link, path, anchor]) => {
        const target = path ? join(dirname(page), path) : page;
        const isThere = existsSync(target) && (anchor === undefined || anchorsOf(target).includes(anchor));
        return isThere ? [] : [`${page}: ${link}`];
      }),
    );
    assert.deepEqual(broken, []);
  });

  it("lists every metric that has a help text", () => {
    const meter = new PromMeter();
    const names: string[] = [];
    meter.describe = (name) => void names.push(name.replace(/_ms$/, "_seconds"));
    describeMetrics(meter);
    const page = read("docs/monitoring.md");
    assert.ok(names.includes("raft_term"));
    assert.deepEqual(
      names.filter((name) => !page.includes(`\`${name}\``) && !page.includes(`\`${name}_total\``)),
      [],
    );
  });

  it("lists every method and property of Session and Handle", () => {
    const [, ofSession = "", ofHandle = ""] = read("docs/library.md").split(/^## (?:Session|Handle)$/m);
    const missing = (prototype: object, section: string) =>
      Object.getOwnPropertyNames(prototype).filter(
        (name) => name !== "constructor" && !new RegExp(`\`${name}[(\`]`).test(section),
      );
    assert.deepEqual(missing(Session.prototype, ofSession), []);
    assert.deepEqual(missing(Handle.prototype, ofHandle), []);
  });
});
