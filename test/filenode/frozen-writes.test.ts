import assert from "node:assert/strict";
import { ErrorCode } from "../../src/wire/errors.js";
import { quiet, TestClient, World } from "./world.js";

describe("a session that is frozen for a transfer", () => {
  it("is released once its write in the kernel has ended, and leaves queued writes to the next owner", async () => {
    const world = new World();
    world.init();
    let endWrite = () => {};
    const held = new Promise<void>((resolve) => (endWrite = resolve));
    const faults = (operation: string) => (operation === "write" ? held : undefined);
    const client = await TestClient.make(1).open(await world.start("n1", { faults }));
    await world.start("n2");
    const { handle = null } = await client.openFile("f");
    const write = (offset: number) => client.ask({ write: { handle, offset, data: Buffer.of(1) } });
    const [running, queued] = [write(0), write(1)];
    await quiet();
    const sessionId = client.info.sessionId ?? 0;
    const fence = { sessionId, epoch: 1, node: "n1", nodeIncarnation: 1 };
    const items = [{ sessionId, from: "n1", to: "n2" }];
    world.coordinator.apply({ beginOperation: { operation: { id: "op", kind: "transfer", items } } });
    world.coordinator.apply({ freezeSession: { fence, operationId: "op" } });
    const owner = () => quiet().then(() => world.coordinator.state.session(sessionId)?.owner);
    assert.equal(await owner(), "n1");
    endWrite();
    assert.equal(await owner(), "n2");
    assert.deepEqual([(await running).write?.written, (await queued).error?.code], [1, ErrorCode.FROZEN]);
  });
});
