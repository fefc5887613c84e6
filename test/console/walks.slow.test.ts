import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { WalkLine } from "../../src/console/picture.js";
import { PASSWORD } from "../../src/testing/smb/talker.js";
import { WITHIN_MS } from "../access/guarded-node.js";
import { OneNode } from "../node/shares/one-node.js";
import { until } from "../until.js";

/** Far more than a node restores between two checks of a login. */
const FILES = 10_000;

describe("a restore that the console has started", function () {
  this.timeout(120_000);
  let node: OneNode;
  let shares: object[];
  const settings = { audit: { file: "audit" } };
  const restored = (name: string) => readdirSync(join(node.directory, "storage/home", name));

  const restore = (path: string, as: string, signal: AbortSignal | null = null) =>
    fetch(`http://127.0.0.1:${node.ports.console}/restore?path=home:/${path}`, {
      method: "POST",
      headers: {
        "x-holdfast-console": "1",
        accept: "application/x-ndjson",
        authorization: `Basic ${btoa(`anna:${PASSWORD}`)}`,
      },
      body: JSON.stringify({ as }),
      signal,
    });
  /** The request is audited when its walk has ended. */
  const untilCancelled = async (as: string) => {
    const line = new RegExp(`"action":"restore".*"as":"${as}".*"error":"cancelled after`);
    const audit = join(node.directory, "audit");
    await until(
      "it is cancelled",
      WITHIN_MS,
      () => existsSync(audit) && line.test(readFileSync(audit, "utf8")),
    );
    const names = restored(as);
    assert.ok(names.length > 0 && names.length < FILES && names.every((name) => /^\d+$/.test(name)));
  };

  before(async () => {
    node = new OneNode();
    const [many, few] = ["many", "few"].map((name) => node.mkdir(`snapshots/2026-01-31-23-00-00/${name}`));
    for (let i = 0; i < FILES; i++) writeFileSync(`${many}/${i}`, "");
    writeFileSync(`${few}/disk`, "");
    truncateSync(`${few}/disk`, 2 ** 30);
    shares = [{ name: "home", path: node.mkdir("home"), snapshots: node.mkdir("snapshots") }];
    await node.start(shares, settings);
  });
  after(() => node.stop());

  it("shows its progress, and then its result", async () => {
    const text = await (await restore("few", "")).text();
    const lines = text
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line) as WalkLine);
    assert.match(lines[0]?.progress ?? "", /^0 files, 1(\.0)? GiB$/);
    assert.match(lines.at(-1)?.result?.summary ?? "", /^2 restored from @GMT/);
  });

  it("ends when the page cancels it", async () => {
    const cancel = new AbortController();
    await restore("many", "cancelled", cancel.signal);
    cancel.abort();
    await untilCancelled("cancelled");
  });

  it("ends with its login", async () => {
    const response = await restore("many", "revoked");
    const console = { listen: `127.0.0.1:${node.ports.console}`, operators: ["ben"] };
    node.configure(shares, { ...settings, console });
    await assert.rejects(response.text());
    await untilCancelled("revoked");
  });
});
