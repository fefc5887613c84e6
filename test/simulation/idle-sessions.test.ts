import assert from "node:assert/strict";
import type { Session } from "../../src/client/index.js";
import { Stage } from "./named-lock-stage.js";

/** A session that counts what it sends, and its open streams to witnesses. */
async function counted(stage: Stage, at: number) {
  const counts = { frames: 0, witnesses: 0 };
  const program = await stage.program(at, {}, (network) => ({
    ...network,
    async openFileStream(...dial) {
      const stream = await network.openFileStream(...dial);
      const send: typeof stream.send = (request) => (counts.frames++, stream.send(request));
      return { congested: false, send, close: (silent) => stream.close(silent) };
    },
    openWitness(...dial) {
      const stream = network.openWitness(...dial);
      counts.witnesses++;
      return { congested: false, send() {}, close: () => (counts.witnesses--, stream.close()) };
    },
  }));
  const inAMinute = async () => {
    await stage.pass(7_000);
    counts.frames = 0;
    await stage.pass(60_000);
    return { ...counts };
  };
  return { ...program, inAMinute };
}

describe("an idle session", () => {
  const uses: Record<string, (session: Session) => Promise<() => unknown>> = {
    "a handle": (session) =>
      session.open("demo:/f", { disposition: "open-if" }).then((it) => () => it.close()),
    "a named lock": (session) => session.lock("name").then((it) => () => it.release()),
    "a listener for nodes": async (session) => session.on("nodeChange", () => {}),
  };
  for (const [what, use] of Object.entries(uses))
    it(
      `pings every five seconds and has no witness, but not while it has ${what}`,
      Stage.play(async (stage) => {
        const { session, inAMinute } = await counted(stage, 0);
        const assertIdle = async () => {
          const { frames, witnesses } = await inAMinute();
          assert.ok(
            frames >= 10 && frames <= 12 && witnesses === 0,
            `${frames} frames, ${witnesses} witnesses`,
          );
        };
        await assertIdle();
        const end = await use(session);
        const { frames, witnesses } = await inAMinute();
        assert.ok(frames >= 100 && witnesses === 1, `${frames} frames, ${witnesses} witnesses`);
        await end();
        await assertIdle();
      }),
    );

  it(
    "outlives its timeout after its node is cut off, and its next call waits for no pause",
    Stage.play(async (stage) => {
      const [sleeper, caller] = [await stage.program(0), await stage.program(0)];
      const owner = stage.ownerOf(sleeper);
      await stage.pass(20_000);
      stage.isolate(owner);
      for (const { place } of [sleeper, caller]) stage.world.network.block(place, owner.id, true);
      const beganMs = stage.nowMs;
      await caller.session.stat("demo:/");
      assert.ok(stage.nowMs - beganMs < 3_000, `${stage.nowMs - beganMs} ms`);
      await stage.pass(120_000);
      assert.notEqual(sleeper.session.owner, owner.name);
      await sleeper.session.stat("demo:/");
    }),
  );
});
