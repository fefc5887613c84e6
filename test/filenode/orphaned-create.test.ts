import assert from "node:assert/strict";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

describe("a create that is still pending when its client is back in a new session", () => {
  for (const failsForMs of [0, 3_000])
    it(`does not keep that client from the file, if the storage fails for ${failsForMs} ms more`, async () => {
      const world = new World();
      world.init();
      const pass = async (ms: number) => {
        for (let left = ms; left > 0; left -= 50) {
          world.time.advance(50);
          await quiet();
        }
      };
      let isFailing = false;
      const n1 = await world.start("n1", {
        faults: (operation, _, phase) =>
          operation === "create" && phase === "after" ? new Promise(() => {}) : undefined,
      });
      const n2 = await world.start("n2", {
        faults: (operation) => {
          if (isFailing && operation === "open")
            throw new HoldfastError(ErrorCode.STORAGE_FAILED, "input/output error");
        },
      });
      const alice = await TestClient.make(1).open(n1);
      const openOf = (name: string, disposition: v1.Disposition) =>
        alice.openRequest("journal", {
          createGuid: guidOf(name),
          disposition,
          lease: { key: guidOf(`lease of ${name}`), state: 7, version: 2 },
        });
      void alice.ask(openOf("lost", v1.Disposition.CREATE), { request: alice.requestId() });
      await quiet();
      isFailing = true;
      world.kill(n1);
      await quiet();
      alice.dial(n2);
      const open = { clientGuid: alice.guid, protocolVersion: 1, closesOrphans: true };
      const attached = alice.must({
        attach: { open: { ...open, previousSessionId: alice.info.sessionId ?? 0 } },
      });
      await pass(300);
      alice.info = (await attached).session ?? {};
      assert.equal([...world.coordinator.state.effects()].length, 1, "the create is pending");

      let response: v1.IFileResponse | undefined;
      void alice
        .ask(openOf("next", v1.Disposition.OPEN), { request: alice.requestId() })
        .then((each) => (response = each));
      await pass(failsForMs);
      isFailing = false;
      await pass(3_000);
      assert.equal(response?.error?.message, undefined);
      assert.equal(response?.open?.createAction, v1.CreateAction.OPENED);
    });
});
