import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { openRocks } from "../../src/storage/index.js";

const HOLDFAST = fileURLToPath(new URL("../../../bin/holdfast.js", import.meta.url));

describe("a node with a folder of RocksDB on a platform without it", () => {
  for (const [platform, environment] of [
    ["Linux on ARM", { npm_config_arch: "arm64" }],
    ["musl", { LIBC: "musl" }],
  ] as const)
    it(`says so in one line and ends: ${platform}`, async () => {
      const directory = mkdtempSync(join(tmpdir(), "holdfast-platform-"));
      try {
        const config = join(directory, "node.yaml");
        const member = '{ name: n1, raftId: 1, grpc: "127.0.0.1:21990", http: "127.0.0.1:21991" }';
        writeFileSync(
          config,
          `name: n1\ncluster:\n  id: platform\n  members: [${member}]\nroles: [coordinator]\ndata: ${directory}/data\n`,
        );
        await (await openRocks(join(directory, "data", "db"))).close();
        const { status, stderr } = spawnSync(process.execPath, [HOLDFAST, "node", "--config", config], {
          env: { ...process.env, ...environment },
          encoding: "utf8",
          timeout: 30_000,
        });
        assert.match(
          stderr,
          /^holdfast: data directory .* the database does not run here: No native build .*\. Next: run it on .*\n$/,
        );
        assert.equal(status, 73);
      } finally {
        rmSync(directory, { recursive: true, force: true });
      }
    });
});
