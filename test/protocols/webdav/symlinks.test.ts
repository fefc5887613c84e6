import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ask } from "./ask.js";
import { DavWorld } from "./dav-world.js";

describe("WebDAV and symbolic links", () => {
  let world: DavWorld;
  const at = (path: string) => join(world.share, path);
  const url = (path: string) => `${world.nodes[0]?.url}/demo/${path}`;
  const transfer = async (method: string, from: string, to: string) =>
    (await ask(method, url(from), { headers: { destination: url(to) } })).status;

  beforeEach(async () => {
    world = await DavWorld.startWith({ features: { followSymlinks: true } }, "n1");
    mkdirSync(at("real/sub"), { recursive: true });
    writeFileSync(at("real/sub/file"), "the only copy");
    symlinkSync("real", at("link"));
  });
  afterEach(async () => {
    const left = readFileSync(at("real/sub/file"), "utf8");
    await world.destroy();
    assert.equal(left, "the only copy");
  });

  it("rejects a COPY or MOVE onto another name of the source", async () => {
    assert.equal(await transfer("MOVE", "link/sub", "real/sub"), 409);
    assert.equal(await transfer("COPY", "link", "real"), 409);
    assert.equal(await transfer("COPY", "real", "link/sub/copy"), 409);
  });

  it("does not copy a tree into itself through a link in it", async () => {
    symlinkSync("..", at("real/up"));
    assert.equal(await transfer("COPY", "real", "copy"), 207);
    assert.deepEqual(readdirSync(at("copy")), ["sub"]);
  });

  it("deletes a link, and nothing behind it", async () => {
    assert.equal((await ask("DELETE", url("link"))).status, 204);
    assert.ok(!readdirSync(world.share).includes("link"));
  });
});
