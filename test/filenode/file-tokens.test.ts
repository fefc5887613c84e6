import assert from "node:assert/strict";
import { ErrorCode } from "../../src/wire/errors.js";
import { FENCE_INSTANCE } from "../../src/wire/named-locks.js";
import { assertWaits, earlyWorld } from "./early-world.js";
import type { TestClient } from "./world.js";

describe("an open with a stale fencing token, while the outcome of an acknowledged call is not committed", () => {
  const at = { share: "demo", path: "jobs" };
  const open = (client: TestClient, path: string, token: number) => {
    const appInstance = { id: FENCE_INSTANCE, versionLow: token, hasVersion: true };
    return client.ask(client.openRequest(path, { appInstance }), { request: client.requestId() });
  };

  for (const [what, change, path, code] of [
    ["succeeds if that deletes the file", { remove: at }, "jobs", undefined],
    [
      "is rejected under the name that it gives the file",
      { rename: { ...at, targetPath: "old" } },
      "old",
      ErrorCode.FILE_FORCED_CLOSED,
    ],
  ] as const)
    it(what, async () => {
      const { alice, bob, flush } = await earlyWorld();
      const { handle = null } = (await open(alice, at.path, 8)).open ?? {};
      await alice.must({ close: { handle } }, { request: alice.requestId() });
      await alice.must(change, { request: alice.requestId() });
      const stale = open(bob, path, 7);
      await assertWaits(stale);
      await flush();
      assert.equal((await stale).error?.code, code);
    });
});
