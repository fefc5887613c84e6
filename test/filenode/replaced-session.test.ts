import assert from "node:assert/strict";
import type { MemoryFaults } from "../../src/testing/memory/memory-vfs.js";
import { v1 } from "../../src/wire/index.js";
import { noting } from "./held-commands.js";
import { quiet, TestClient, World } from "./world.js";

describe("a replaced session whose owner dies with an effect pending", () => {
  it("has the effect resolved by its next owner, which attempts no takeover of it", async () => {
    const world = new World();
    world.init();
    let hangs = false;
    const faults: MemoryFaults = (operation, path) =>
      (operation === "makeDirectory" || hangs) && path === "d" ? new Promise<void>(() => {}) : undefined;
    const [n1, n2] = [await world.start("n1", { faults }), await world.start("n2", { faults })];
    const alice = await TestClient.make(1).open(n1);
    const open = await alice.openFile("f");
    void alice.ask({ makeDirectory: { share: "demo", path: "d" } }, { request: alice.requestId() });
    await quiet();
    hangs = true;
    world.kill(n1);
    const sent: string[] = [];
    const client = world.coordinator.client();
    const n3 = await world.start("n3", { coordinator: noting(client, sent) });
    const next = TestClient.make(1);
    assert.equal((await next.askForSession(n3, Number(alice.info.sessionId))).error ?? null, null);
    const pending = async () =>
      (await client.query({ sessionId: alice.info.sessionId ?? 0 })).effects?.length;
    assert.equal(await pending(), 1);

    sent.length = 0;
    world.kill(n2);
    for (let second = 0; second < 3; second++) {
      await quiet();
      world.time.advance(1000);
    }
    assert.deepEqual(sent, ["finishEffect", "notePauses"]);
    assert.equal((await pending()) ?? 0, 0);
    await next.reconnect(open, "f");
  });
});

describe("a session that ends with an effect that no call works on", () => {
  it("has that effect completed by its owner, and not those of other sessions", async () => {
    const world = new World();
    world.init();
    const n1 = await world.start("n1");
    const [alice, bob] = [await TestClient.make(1).open(n1), await TestClient.make(2).open(n1)];
    const begin = (client: TestClient, path: string) => {
      const fence = n1.node.core.sessions.get(client.info.sessionId ?? 0)?.fence() ?? null;
      const effect = { kind: v1.EffectKind.EFFECT_MKDIR, share: "demo", path };
      const { error } = world.coordinator.apply({
        beginEffect: { fence, request: client.requestId(), effect },
      });
      assert.equal(error ?? null, null);
    };
    begin(alice, "a");
    begin(bob, "b");
    await TestClient.make(1).askForSession(n1, alice.info.sessionId ?? 0);
    await quiet();
    assert.deepEqual(
      [...world.coordinator.state.effects()].map(({ path }) => path),
      ["b"],
    );
    assert.equal((await n1.vfs.stat("a"))?.directory, true);
  });
});
