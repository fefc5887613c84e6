import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { TestCluster } from "../integration/cluster.js";
import { isRoot, SERVICE_ID, serviceCommand, uidsOf } from "../service-user.js";

/** Starts a script of its checkout as the service user, which writes a file in a temporary directory. */
const STARTER = `
import { execFileSync } from "node:child_process";
import { rmSync } from "node:fs";
import { serviceDirectory, serviceNode, serviceUser } from "./dist/test/service-user.js";
const directory = serviceDirectory("holdfast-hidden-");
const options = { ...serviceUser, cwd: directory, stdio: "inherit" };
execFileSync(...serviceNode([process.cwd() + "/script.cjs"]), options);
rmSync(directory, { recursive: true });
`;
const SCRIPT = 'require("node:fs").writeFileSync("f", ""); console.log(process.getuid(), __filename);';

describe("tests that run as root", function () {
  this.timeout(180_000);

  before(function () {
    if (!isRoot) this.skip();
  });

  it("start their nodes as the service user, who owns what they store", async () => {
    const cluster = await TestCluster.start(1);
    try {
      assert.deepEqual(uidsOf(cluster.pid("n1")), Array(4).fill(SERVICE_ID));
      const { code, stderr } = await cluster.cli("files", "mkdir", "demo:/made");
      assert.equal(code, 0, stderr);
      const { uid, gid } = statSync(join(cluster.share, "made"));
      assert.deepEqual([uid, gid], [SERVICE_ID, SERVICE_ID]);
    } finally {
      await cluster.destroy();
    }
  });

  it("leave a node on a host no group, and no capability but CAP_NET_BIND_SERVICE", () => {
    const [program = "", ...args] = serviceCommand(["-p", 'fs.readFileSync("/proc/self/status", "utf8")']);
    const status = execFileSync(program, args, { encoding: "utf8" });
    assert.match(status, new RegExp(`^Uid:(\\s${SERVICE_ID}){4}$`, "m"));
    assert.match(status, /^Groups:\s*$/m);
    assert.match(status, /^CapEff:\s0+400$/m);
  });

  it("work where the checkout and TMPDIR are in a directory that only root may enter", () => {
    const hidden = mkdtempSync(join(tmpdir(), "holdfast-private-"));
    try {
      const checkout = join(hidden, "checkout");
      mkdirSync(checkout);
      const module = fileURLToPath(new URL("../service-user.js", import.meta.url));
      cpSync(module, join(checkout, "dist", "test", "service-user.js"));
      writeFileSync(join(checkout, "package.json"), '{ "type": "module" }');
      writeFileSync(join(checkout, "starter.js"), STARTER);
      writeFileSync(join(checkout, "script.cjs"), SCRIPT, { mode: 0o600 });
      const env = { ...process.env, TMPDIR: hidden, HOLDFAST_TEST_COPY: undefined };
      const { status, stdout, stderr } = spawnSync(process.execPath, ["starter.js"], {
        cwd: checkout,
        env,
        encoding: "utf8",
      });
      assert.equal(status, 0, stderr);
      const [uid, copy = ""] = stdout.trim().split(" ");
      assert.equal(Number(uid), SERVICE_ID);
      assert.ok(copy.endsWith("script.cjs") && !existsSync(copy), `${copy} is removed at the exit`);
    } finally {
      rmSync(hidden, { recursive: true });
    }
  });
});
