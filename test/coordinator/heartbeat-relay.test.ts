import assert from "node:assert/strict";
import { HeartbeatRelay } from "../../src/coordinator/heartbeat-relay.js";
import type { Replica } from "../../src/replica/index.js";
import { ErrorCode, errorDetail } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { World } from "../replica/world.js";

const VOTERS = [1, 2, 3];

/** Sends one heartbeat to member 1. `knowsFromMs` has, for each member, when it applies the server's registration. */
async function forward(...knowsFromMs: number[]) {
  const world = new World();
  const beganMs = world.clock.monotonicMs();
  const elapsedMs = () => world.clock.monotonicMs() - beganMs;
  let asked = 0;
  const relays: HeartbeatRelay[] = VOTERS.map((raftId) => {
    const runtime = world.runtime(raftId);
    const replica = {
      state: { members: () => VOTERS.map((id) => ({ raftId: id })) },
      sendToPeer: (to: number, { heartbeat }: v1.IPeerFrame) =>
        void runtime.scheduler.after(1, () => relays[to - 1]?.received(raftId, heartbeat ?? {})),
    };
    return new HeartbeatRelay(replica as unknown as Replica, runtime, { raftId, name: `n${raftId}` }, () => {
      asked++;
      if (elapsedMs() >= (knowsFromMs[raftId - 1] ?? 0)) return { granted: true, voters: VOTERS };
      return { error: errorDetail(ErrorCode.UNKNOWN_NODE, "not registered here") };
    });
  });
  const verdicts: { verdict: v1.IHeartbeatResponse; atMs: number }[] = [];
  relays[0]?.forward({ node: "server" }, (verdict) => verdicts.push({ verdict, atMs: elapsedMs() }));
  await world.pass(5_000);
  assert.equal(verdicts.length, 1);
  return { ...(verdicts[0] as (typeof verdicts)[number]), asked };
}

describe("a forwarded heartbeat", () => {
  it("that has overtaken its registration is granted as soon as a majority has applied that", async () => {
    for (const knowsFromMs of [
      [0, 100, Infinity],
      [100, 0, Infinity],
    ]) {
      const { verdict, atMs } = await forward(...knowsFromMs);
      assert.equal(verdict.granted, true);
      assert.ok(atMs >= 100 && atMs < 150, `${atMs} ms`);
    }
  });

  it("is not granted by a minority, however often the others are asked", async () => {
    const { verdict } = await forward(0, Infinity, Infinity);
    assert.deepEqual([verdict.granted, verdict.error?.code], [undefined, ErrorCode.NO_QUORUM]);
  });

  it("of a server that no member knows asks each of them once", async () => {
    const { verdict, asked } = await forward(Infinity, Infinity, Infinity);
    assert.deepEqual([verdict.error?.code, asked], [ErrorCode.UNKNOWN_NODE, 3]);
  });
});
