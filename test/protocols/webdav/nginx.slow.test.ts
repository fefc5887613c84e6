import assert from "node:assert/strict";
import { type ChildProcess, execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { freePorts } from "../../integration/cluster.js";
import { until } from "../../until.js";
import { ask } from "./ask.js";
import { DavWorld, PASSWORD } from "./dav-world.js";

const NGINX = "/usr/sbin/nginx";
const FILES = ["100% #1?.txt", "Grüße & more.txt", "plain"];

/** The `location` block that the manual recommends. */
function manualsLocation(): string {
  const page = readFileSync(new URL("../../../../docs/clients/webdav.md", import.meta.url), "utf8");
  return (
    /^location \/files\/ \{[^}]+\}/m.exec(page)?.[0] ??
    assert.fail("docs/clients/webdav.md has no location block")
  );
}

const STRIPPING = `location /files/ {
  proxy_pass http://holdfast/;
  proxy_set_header X-Forwarded-Host $http_host;
  proxy_set_header X-Forwarded-Prefix /files;
}`;

describe("rclone through nginx, below a path prefix", () => {
  let world: DavWorld | undefined;
  let nginx: ChildProcess | undefined;

  before(function () {
    if (existsSync(NGINX) && spawnSync("rclone", ["--version"]).error === undefined) return;
    console.log("      SKIPPED: it takes the Debian packages nginx-light and rclone");
    this.skip();
  });
  afterEach(async () => {
    if (nginx?.exitCode === null && nginx.kill()) await once(nginx, "exit");
    await world?.destroy();
  });

  async function startNginx({ folder, nodes }: DavWorld, location: string): Promise<string> {
    const [port] = await freePorts(1);
    const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
      (kind) => `${kind}_temp_path ${kind};`,
    );
    writeFileSync(
      join(folder, "nginx.conf"),
      `daemon off; master_process off; pid nginx.pid; user ${process.getuid?.() === 0 ? "root" : "nobody"}; events {}
       http {
         access_log off; ${temporary.join(" ")}
         upstream holdfast { ${nodes.map(({ url }) => `server ${new URL(url).host};`).join(" ")} }
         server { listen 127.0.0.1:${port}; ${location} }
       }`,
    );
    nginx = spawn(NGINX, ["-p", folder, "-e", "error.log", "-c", "nginx.conf"], { stdio: "ignore" });
    const url = `http://127.0.0.1:${port}/files`;
    await until("nginx listens", 30_000, () =>
      ask("OPTIONS", `${url}/`).then(
        () => true,
        () => false,
      ),
    );
    return url;
  }

  for (const [name, pathPrefix, location] of [
    ["as the manual has it", "/files", manualsLocation],
    ["that nginx removes", undefined, () => STRIPPING],
  ] as const)
    it(`syncs both ways and keeps the local files: ${name}`, async () => {
      world = await DavWorld.startWith({ pathPrefix, trustedProxies: ["127.0.0.1"] }, "n1", "n2", "n3");
      const { folder, share } = world;
      const url = await startNginx(world, location());
      const env = { ...process.env, HOME: folder, RCLONE_CONFIG: join(folder, "rclone.conf") };
      const rclone = async (...args: string[]) =>
        (await promisify(execFile)("rclone", args, { cwd: folder, env })).stdout;
      const secret = (await rclone("obscure", PASSWORD)).trim();
      // The share and a directory are spelled otherwise than on the server.
      writeFileSync(
        env.RCLONE_CONFIG,
        `[dav]\ntype = webdav\nurl = ${url}/Demo\nvendor = owncloud\nuser = anna\npass = ${secret}\n`,
      );
      mkdirSync(join(share, "Büro"));
      const remote = `dav:${"Büro".normalize("NFD")}`;
      const local = join(folder, "mine", "sub");
      mkdirSync(local, { recursive: true });
      for (const file of FILES) writeFileSync(join(local, file), file);

      await rclone("sync", "mine", remote);
      assert.deepEqual(readdirSync(join(share, "Büro", "sub")).sort(), FILES);
      await rclone("sync", remote, "mine");
      assert.deepEqual(readdirSync(local).sort(), FILES);
      await rclone("moveto", `${remote}/sub/plain`, `${remote}/sub/renamed`);
      await rclone("sync", remote, "mine");
      assert.deepEqual(readdirSync(local).sort(), [...FILES.slice(0, 2), "renamed"]);
      assert.equal(readFileSync(join(local, "renamed"), "utf8"), "plain");
    });
});
