import assert from "node:assert/strict";
import { NEWEST_LEVEL } from "../../../src/state/versions.js";
import { ErrorCode } from "../../../src/wire/errors.js";
import { v1 } from "../../../src/wire/index.js";
import { World } from "../harness.js";

const { EFFECT_APPEND, EFFECT_TRUNCATE } = v1.EffectKind;

describe("an append that saw the end of its file before another client's truncation ended", () => {
  function truncating() {
    const world = new World({ level: NEWEST_LEVEL });
    world.file("f");
    const begin = (name: string) => {
      const client = world.client(name);
      const { id: handleId = null } = world.opened(client, { path: "f" });
      return (effect: v1.IEffectRecord) =>
        world.run({ beginEffect: { fence: world.fence(client), effect: { handleId, ...effect } } });
    };
    const [appender, truncater] = [begin("a"), begin("b")];
    const append = (offset: number, begunRevision: number) =>
      appender({ kind: EFFECT_APPEND, offset, sizeBefore: offset, length: 3, begunRevision });
    const { id, owner, ownerIncarnation } =
      truncater({ kind: EFFECT_TRUNCATE, length: 2 }).effect?.effect ?? assert.fail("not begun");
    const finishEffect = {
      node: owner ?? "",
      nodeIncarnation: ownerIncarnation ?? 0,
      effectId: id ?? 0,
      size: 2,
    };
    const finish = () => assert.equal(world.run({ finishEffect }).error ?? null, null);
    return { world, append, finish };
  }

  for (const isParked of [false, true])
    it(`has to look again${isParked ? " if it has waited behind that" : ""}`, () => {
      const { world, append, finish } = truncating();
      const seen = world.index;
      if (isParked) assert.equal(append(0, seen).effect?.status, v1.EffectResult.Status.PARKED);
      finish();
      if (!isParked) assert.equal(append(0, seen).error?.code, ErrorCode.NOT_READY);
      // An append that had kept its offset would be pending now, and this one would wait behind it.
      const { status, effect } = append(2, world.index).effect ?? {};
      assert.deepEqual([status, effect?.offset], [v1.EffectResult.Status.PERFORM, 2]);
    });
});
