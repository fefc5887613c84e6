import assert from "node:assert/strict";
import { engineOf } from "../../src/client/session.js";
import { Stage } from "./named-lock-stage.js";

const BYTE = { offset: 0, length: 1 };

describe("named locks, and a program from before cluster version 14", () => {
  it(
    "tell a program that takes them as files what to do",
    Stage.play(async (stage) => {
      const { session } = await stage.program(0);
      const asks = engineOf(session).call({ body: { ping: { lockShare: true } }, mutating: false });
      const outdated = ({ extras }: { extras: { next: string } }) =>
        extras.next.startsWith("update the holdfast");
      await assert.rejects(asks, outdated);
      await session.mkdir("demo:/.locks");
      const handle = await session.open("demo:/.locks/job", { disposition: "open-if" });
      await assert.rejects(handle.lock(BYTE), outdated);
      await handle.lock({ offset: 0, length: 100 });
      assert.notEqual(await session.tryLock("job"), null, "no other lock on that file keeps the name");
    }),
  );
});
