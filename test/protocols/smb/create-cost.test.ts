import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promiseHooks } from "node:v8";
import { DEFER_MS, DELEGATE_AFTER } from "../../../src/filenode/options.js";
import { PosixVfs } from "../../../src/vfs/posix-vfs.js";
import { gated } from "../../filenode/gated.js";
import { quiet, World } from "../../filenode/world.js";
import { Disposition } from "./linux-client.js";
import { leased } from "./operations.js";
import { closeRequest } from "./requests.js";
import { client, smbServer } from "./world.js";

const PROMISES_MAX = 200;

/** The promises that the product makes during `work`: those whose innermost frame in this project is not of a test. */
async function promisesOf(work: () => Promise<unknown>): Promise<number> {
  const before = { prepareStackTrace: Reflect.get(Error, "prepareStackTrace") };
  let count = 0;
  // With source maps a stack takes long, and names other files.
  Error.prepareStackTrace = (_, frames) => frames.slice(1).map((frame) => frame.getFileName());
  const stop = promiseHooks.onInit(() => {
    const [, place] = /dist\/(src\/\w+|test)\//.exec(String(new Error().stack)) ?? [];
    if (place !== undefined && place !== "test" && place !== "src/testing") count++;
  }) as () => void;
  try {
    await work();
  } finally {
    stop();
    Object.assign(Error, before);
  }
  return count;
}

describe("a persistent create over SMB", () => {
  it(`makes at most ${PROMISES_MAX} promises from its bytes to its response, without Raft and sockets`, async () => {
    const root = mkdtempSync(join(tmpdir(), "holdfast-create-cost-"));
    mkdirSync(join(root, "a", "b", "c"), { recursive: true });
    const posix = await PosixVfs.open(root);
    try {
      const world = new World();
      world.init();
      const { node } = await world.start("n1", {
        vfs: gated(posix),
        deferMs: DEFER_MS,
        delegateAfter: DELEGATE_AFTER,
      });
      await node.core.swept;
      const anna = await client(
        smbServer({ name: "n1", runtime: world.time.runtime(77), node }, 0),
        "anna",
        1,
      );
      const create = async (name: string) => {
        const created = await anna.create(`a\\b\\c\\${name}`, {
          disposition: Disposition.CREATE,
          ...leased(name),
        });
        assert.equal(created.status, 0);
        return created.file;
      };
      const settle = async () => {
        world.time.advance(60);
        await quiet();
        await Promise.all(node.core.effects.running.values().map(({ end }) => end));
      };
      // The first create reads the directory for case variants.
      await anna.ask(closeRequest(await create("first")));
      await settle();
      const count = await promisesOf(() => create("second"));
      await settle();
      assert.ok(count > PROMISES_MAX / 4 && count <= PROMISES_MAX, `${count} promises`);
    } finally {
      await posix.close();
      rmSync(root, { recursive: true });
    }
  });
});
