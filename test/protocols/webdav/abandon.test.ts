import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { interceptVfs } from "../../../src/vfs/intercept.js";
import { until } from "../../until.js";
import { ask } from "./ask.js";
import { type DavNode, DavWorld } from "./dav-world.js";

describe("WebDAV at a node that was taken for dead", () => {
  let world: DavWorld;
  afterEach(() => world.destroy());

  it("does not carry out a request of before, which its client has repeated and followed by others", async () => {
    const held: (() => void)[] = [];
    let holds = true;
    world = await DavWorld.startWith(
      {
        storage: (vfs) =>
          interceptVfs(vfs, async ({ path }, run) => {
            if (holds && path === "a") await new Promise<void>((go) => held.push(go));
            return run();
          }),
      },
      "n1",
    );
    const { url, protocol } = world.nodes[0] as DavNode;
    const file = join(world.share, "a");
    const put = ask("PUT", `${url}/demo/a`, { body: "" }).catch(() => "closed");
    await until("the request waits for the storage", 30_000, () => held.length > 0);
    protocol.abandon?.();
    assert.equal(await put, "closed");
    writeFileSync(file, "newer");
    holds = false;
    for (const go of held) go();
    await until("the request has ended", 30_000, () =>
      JSON.stringify(world.log.lines).includes("lost its sessions"),
    );
    assert.equal(readFileSync(file, "utf8"), "newer");
    assert.equal((await ask("GET", `${url}/demo/a`)).body, "newer");
  });
});
