import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { localNodes } from "../../src/cli/local-cluster.js";
import { noteBasePort, prepareDirectory, runningNodes } from "../../src/cli/local-directory.js";

describe("the folder of holdfast up", () => {
  let data: string;
  const prepare = (basePort = 7401) => prepareDirectory(data, basePort, localNodes(data, basePort));

  beforeEach(() => {
    data = mkdtempSync(join(tmpdir(), "holdfast-folder-"));
  });
  afterEach(() => rmSync(data, { recursive: true }));

  it("is made with a configuration for each node, out of sight of a repository around it", () => {
    prepare();
    assert.deepEqual(readdirSync(data), [".gitignore", "n1", "n2", "n3", "share", "shares"]);
    assert.equal(readFileSync(join(data, ".gitignore"), "utf8"), "*\n");
    prepare();
  });

  it("is refused, and left as it is, where it holds files of somebody else", () => {
    for (const name of ["a.csv", "b.csv", "c.csv", "d.csv"]) writeFileSync(join(data, name), "");
    assert.throws(() => prepare(), /holds files that are not Holdfast's: a\.csv, b\.csv, c\.csv, \.\.\./);
    assert.deepEqual(readdirSync(data), ["a.csv", "b.csv", "c.csv", "d.csv"]);
  });

  it("may hold hidden files, a share with files in it, and anything once it is ours", () => {
    writeFileSync(join(data, ".gitkeep"), "");
    mkdirSync(join(data, "share"));
    writeFileSync(join(data, "share", "mine.txt"), "");
    prepare();
    writeFileSync(join(data, "notes.txt"), "");
    prepare();
  });

  it("keeps the ports under which its cluster has served", () => {
    prepare();
    prepare(8401);
    noteBasePort(data, 8401);
    assert.throws(() => prepare(7401), /created with --base-port 8401, not 7401/);
  });

  it("is in use by the nodes that are alive and answer", async () => {
    prepare();
    const server = createServer((_, response) => response.end("ok"));
    await new Promise<void>((done) => server.listen(0, "127.0.0.1", done));
    const http = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const nodes = localNodes(data, 7401).map((node) => ({ ...node, http }));
    const [first, second] = nodes;
    assert.ok(first && second);
    try {
      assert.deepEqual(await runningNodes(nodes), []);
      writeFileSync(join(first.data, "pid"), `${process.pid}\n`);
      assert.deepEqual(await runningNodes(nodes), [first]);
    } finally {
      await new Promise((done) => server.close(done));
    }
    assert.deepEqual(await runningNodes(nodes), [], "the pid is another program's by now");
  });
});
