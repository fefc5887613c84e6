import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { extendedAttributes } from "../../src/vfs/extended-attributes.js";
import { interceptVfs } from "../../src/vfs/intercept.js";
import { PosixVfs } from "../../src/vfs/posix-vfs.js";
import type { v1 } from "../../src/wire/index.js";
import { PosixClient } from "./posix-client.js";
import { quiet, World } from "./world.js";

const share = "demo";

describe("what a POSIX session's calls ask of the share", () => {
  const calls: string[] = [];
  const undo: (() => unknown)[] = [];
  let client: PosixClient;

  before(async () => {
    const root = mkdtempSync(join(tmpdir(), "holdfast-calls-"));
    mkdirSync(join(root, "d"));
    const posix = await PosixVfs.open(root);
    const system = (await extendedAttributes()) ?? assert.fail("koffi is not installed");
    const real = { ...system };
    undo.push(
      () => Object.assign(system, real),
      () => posix.close(),
      () => rmSync(root, { recursive: true }),
    );
    system.get = (...args) => {
      calls.push("getxattr");
      return real.get(...args);
    };
    const vfs = interceptVfs(posix, ({ kind, path }, run) => {
      calls.push(`${kind} ${path.replace(/\d+/, "N")}`);
      return run();
    });
    const world = new World();
    world.init();
    const node = await world.start("n1", { vfs });
    client = new PosixClient(1);
    await client.open(node);
    await node.node.core.swept;
  });
  after(async () => {
    for (const each of undo) await each();
  });

  async function callsOf(request: v1.IFileRequest): Promise<string[]> {
    await quiet();
    calls.length = 0;
    await client.must(request, { request: client.requestId() });
    return [...calls];
  }

  it("a write goes through the descriptor of the create", async () => {
    const { handle = null } = await client.openFile("d/f");
    const write = { handle, offset: 0, data: Buffer.from("text") };
    assert.deepEqual(await callsOf({ write }), ["change d/f", "sync d/f"]);
    await callsOf({ close: { handle } });
  });

  // The first row is of `resolve()`. The second is of the effect, which begins with `prepareSync`.
  it("a rename reads no extended attribute, and its effect does not open the directory again", async () => {
    assert.deepEqual(await callsOf({ rename: { share, path: "d/f", targetPath: "d/g" } }), [
      ...["lookup d", "lookup d/f", "lookup d", "lookup d/g"],
      ...["lookup d", "lookup d/f", "lookup d/g", "change d/g", "sync d"],
    ]);
  });

  it("a delete reads none either, and identifies the file under its hidden name", async () => {
    const hidden = "d/.holdfast-eN.d";
    assert.deepEqual(await callsOf({ remove: { share, path: "d/g" } }), [
      ...["lookup d", "lookup d/g"],
      ...["lookup d", "lookup d/g", `change ${hidden}`, `lookup ${hidden}`, `change ${hidden}`, "sync d"],
    ]);
  });
});
