import assert from "node:assert/strict";
import { stuckEffects } from "../../../src/filenode/effects/runs.js";
import { STUCK_MS } from "../../../src/filenode/effects/table.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { quiet, TestClient, World } from "../world.js";
import { linesOf } from "../../conditions.js";

const stale = Object.assign(new Error("ESTALE"), { code: "ESTALE" });

describe("an operation on a mount that fails", () => {
  for (const [code, extras] of [
    [ErrorCode.STORAGE_FAILED, {}],
    [ErrorCode.LEASE_LOST, {}],
    [ErrorCode.SHARE_UNAVAILABLE, {}],
    [ErrorCode.FILE_NOT_AVAILABLE, { cause: stale }],
  ] as const)
    it(`with ${ErrorCode[code]} stays pending, counts as stuck after 5 s, and ends when the mount works`, async () => {
      const world = new World();
      world.init();
      let fails = true;
      const { node, vfs } = await world.start("n1", {
        faults(operation, path, phase) {
          if (fails && operation === "makeDirectory" && path === "d" && phase === "before")
            throw new HoldfastError(code, "the mount has failed", extras);
        },
      });
      const client = await TestClient.make(1).open(world.nodes.get("n1") ?? assert.fail("no node"));
      const pass = async (ms: number) => {
        for (let passed = 0; passed < ms; passed += 500) {
          world.time.advance(500);
          await quiet();
        }
      };
      const told = code === ErrorCode.LEASE_LOST ? code : ErrorCode.OUTCOME_UNKNOWN;
      await client.refused(
        told,
        { makeDirectory: { share: "demo", path: "d" } },
        { request: client.requestId() },
      );
      await pass(STUCK_MS);
      assert.deepEqual(stuckEffects(node.core), []);
      await pass(1_000);
      assert.match(
        linesOf(stuckEffects(node.core), "error").join(),
        /^share demo: .* "d" stays pending .*the mount has failed$/,
      );
      fails = false;
      await pass(1_000);
      assert.deepEqual(stuckEffects(node.core), []);
      assert.equal((await vfs.stat("d"))?.directory, true);
    });
});
