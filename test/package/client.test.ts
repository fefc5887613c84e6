import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "rolldown";
import { freePorts } from "../integration/cluster.js";
import { type LocalCluster, startCluster } from "../../src/testing/index.js";
import { until } from "../until.js";
import { needRegistry, newDirectory, root, succeed } from "./npm.js";

const LOCK = `import { connect } from "holdfast-client";
const session = await connect({ nodes: process.argv[2].split(",") });
const lock = await session.lock("packaged");
console.log(typeof lock.token);
await lock.release();
await session.close();
`;

/** Without the report of its watchdog, its key would stay for a minute after its death. */
const OBJECT = `import { createServer } from "node:http";
import { connectKeys } from "holdfast-client";
const [nodes, port] = process.argv.slice(2);
const keys = connectKeys({ nodes: [nodes], server: "packaged", address: "127.0.0.1:" + port, watchdog: true, leaseMs: 60_000 });
const objects = keys.objects((key) => ({
  request: async (_, response) => response.end(await key.update((entries) => entries.set("word", "stored").get("word"))),
}));
createServer(objects.route(() => undefined)).listen(Number(port), "127.0.0.1");
console.log(await (await keys.fetch("k")).text());
`;

describe("holdfast-client, installed in an empty project", function () {
  this.timeout(300_000);
  let project: string;
  let cluster: LocalCluster;
  before(async function () {
    await needRegistry(this);
    [project, cluster] = [newDirectory(), await startCluster()];
    const tarball = await succeed(root, process.execPath, "scripts/client-package.mjs", project);
    const files = { "package.json": '{ "type": "module" }', "lock.js": LOCK, "object.js": OBJECT };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(project, name), text);
    await succeed(project, "npm", "install", "--no-audit", "--no-fund", tarball.trim());
  });
  after(async () => {
    await cluster?.close();
    if (project !== undefined) rmSync(project, { recursive: true, force: true });
  });

  it("has two dependencies, and types that are checked", async () => {
    const manifest = readFileSync(join(project, "node_modules/holdfast-client/package.json"), "utf8");
    assert.deepEqual(Object.keys((JSON.parse(manifest) as { dependencies: object }).dependencies), [
      "@grpc/grpc-js",
      "undici",
    ]);
    const wrong =
      'import { connectKeys } from "holdfast-client";\n// @ts-expect-error\nconnectKeys({ nodes: [] });\n';
    writeFileSync(join(project, "wrong.ts"), wrong);
    const compiler = join(root, "node_modules/typescript/bin/tsc");
    await succeed(
      project,
      process.execPath,
      compiler,
      ...["--noEmit", "--strict", "--module", "nodenext", "--types", "node"],
      "wrong.ts",
    );
  });

  it("takes a lock, also from a bundle as ESM", async () => {
    await build({
      input: join(project, "lock.js"),
      platform: "node",
      logLevel: "silent",
      output: { dir: join(project, "bundled") },
    });
    for (const program of ["lock.js", "bundled/lock.js"])
      assert.equal(await succeed(project, process.execPath, program, cluster.nodes.join()), "number\n");
  });

  it("serves an object, which its watchdog passes to a peer", async () => {
    const args = ["object.js", cluster.nodes.join(), String((await freePorts(1))[0])];
    const server = spawn(process.execPath, args, { cwd: project, stdio: ["ignore", "pipe", "inherit"] });
    try {
      assert.equal(String((await once(server.stdout, "data"))[0]), "stored\n");
      const { keys } = await cluster.server("peer");
      const objects = keys.objects(() => ({}));
      await keys.register();
      server.kill("SIGKILL");
      await until("the peer has the key", 30_000, async () => (await cluster.ownerOf("k")) === "peer");
      assert.equal(await objects.use("k", (_, key) => key.entries.get<string>("word")), "stored");
    } finally {
      server.kill("SIGKILL");
    }
  });
});
