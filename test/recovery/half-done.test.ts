import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { digestOf } from "../../src/filenode/effects/append.js";
import { abandonDestructive } from "../../src/recovery/half-done.js";
import { v1 } from "../../src/wire/index.js";
import { World } from "../state/harness.js";
import { conf } from "../storage/fixtures.js";

describe("an append that a survivor takes for half done", () => {
  let share: string;
  before(() => {
    share = mkdtempSync(join(tmpdir(), "holdfast-half-done-"));
  });
  after(() => rmSync(share, { recursive: true, force: true }));

  for (const [content, pending, isLink] of [
    ["", 1, false],
    ["first", 1, false],
    ["first, and more", 1, false],
    ["written since", 0, false],
    ["first", 0, true],
  ] as const)
    it(`is ${pending ? "left to the node" : "given up"} where ${isLink ? "the target of a link" : "the file"} holds "${content}"`, async () => {
      const world = new World();
      const alice = world.client("alice");
      world.connect(alice);
      const handle = world.opened(alice);
      const data = { offset: 0, length: 5, dataDigest: digestOf(Buffer.from("first")) };
      const effect = { kind: v1.EffectKind.EFFECT_APPEND, handleId: handle.id ?? null, ...data };
      world.ok({ beginEffect: { fence: world.fence(alice), effect } });
      const file = join(share, handle.path ?? "");
      mkdirSync(dirname(file), { recursive: true });
      rmSync(file, { force: true });
      if (isLink) symlinkSync(join(share, "target"), file);
      writeFileSync(file, content);
      const { machine, index } = world;
      const position = { index, term: 1, confState: conf(1), confIndex: 1 };
      await abandonDestructive({ machine, position, committed: index }, [
        { name: handle.share ?? "", path: share },
      ]);
      assert.equal([...machine.effects()].length, pending);
    });
});
