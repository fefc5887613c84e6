import assert from "node:assert/strict";
import { ErrorCode, HoldfastError } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { HeldCommands } from "./held-commands.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

describe("the replay of a create that its node has just ended by itself", () => {
  it("gets a handle that can be used", async () => {
    const world = new World();
    world.init();
    const outcomes = new HeldCommands(world.coordinator.client(), "finishEffect");
    const opens = new HeldCommands(outcomes.coordinator, "openHandle");
    let isFailing = true;
    const node = await world.start("n1", {
      coordinator: opens.coordinator,
      faults: (operation, path) => {
        if (isFailing && operation === "syncDirectory" && !path.includes(".holdfast"))
          throw new HoldfastError(ErrorCode.STORAGE_FAILED, "input/output error");
      },
    });
    const alice = await TestClient.make(1).open(node);
    const create = alice.openRequest("report", {
      createGuid: guidOf("report"),
      disposition: v1.Disposition.CREATE,
    });
    const request = alice.requestId();
    assert.equal((await alice.ask(create, { request })).error?.code, ErrorCode.OUTCOME_UNKNOWN);

    // The log still has the intent for the replay, but the outcome is applied before the replay goes on.
    const [releaseOpens, releaseOutcomes] = [opens.holdResponses(), outcomes.holdResponses()];
    const replayed = alice.ask(create, { request, replay: true });
    await quiet();
    isFailing = false;
    for (let ms = 0; ms < 2_000; ms += 50) {
      world.time.advance(50);
      await quiet();
    }
    assert.deepEqual([...world.coordinator.state.effects()], []);
    releaseOpens();
    await quiet();
    releaseOutcomes();

    let response = await replayed;
    if (response.error?.code === ErrorCode.OUTCOME_UNKNOWN)
      response = await alice.ask(create, { request, replay: true });
    assert.equal(response.open?.createAction, v1.CreateAction.CREATED);
    await alice.must({ write: { handle: response.open.handle ?? null, data: Buffer.from("first line") } });
  });
});
