import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { interceptVfs } from "../../../src/vfs/intercept.js";
import { ask } from "./ask.js";
import { type DavNode, DavWorld } from "./dav-world.js";

const TO_TARGET = { destination: "/demo/target" };

const CASES: readonly (readonly [string, string, Record<string, string>, number, string])[] = [
  ["PUT", "target", {}, 201, "mine"],
  ["PUT", "target", { "content-range": "bytes 0-3/4" }, 201, "miner's"],
  ["PUT", "target", { "if-none-match": "*" }, 412, "other's"],
  ["COPY", "source", TO_TARGET, 201, "mine"],
  ["COPY", "source", { ...TO_TARGET, overwrite: "F" }, 412, "other's"],
  ["MOVE", "source", TO_TARGET, 201, "mine"],
  ["MOVE", "source", { ...TO_TARGET, overwrite: "F" }, 412, "other's"],
];

describe("WebDAV when the target is created right after a request has found none", () => {
  let world: DavWorld;
  afterEach(() => world.destroy());

  for (const [method, path, headers, status, content] of CASES)
    it(`${method} with ${JSON.stringify(headers)} gets ${status}`, async () => {
      let created = false;
      world = await DavWorld.startWith(
        {
          storage: (vfs) =>
            interceptVfs(vfs, (call, run) =>
              run().finally(() => {
                if (created || call.path !== "target") return;
                created = true;
                writeFileSync(join(world.share, "target"), "other's");
              }),
            ),
        },
        "n1",
      );
      writeFileSync(join(world.share, "source"), "mine");
      const { url } = world.nodes[0] as DavNode;
      const body = method === "PUT" ? { body: "mine" } : {};
      assert.equal((await ask(method, `${url}/demo/${path}`, { headers, ...body })).status, status);
      assert.equal(readFileSync(join(world.share, "target"), "utf8"), content);
    });
});
