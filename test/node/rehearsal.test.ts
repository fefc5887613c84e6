import assert from "node:assert/strict";
import { rehearseTakeover } from "../../src/node/rehearsal.js";
import { realScheduler } from "../../src/runtime/index.js";
import { v1 } from "../../src/wire/index.js";
import { until } from "../integration/cluster.js";

describe("the rehearsal of a takeover", () => {
  it("goes all the way: another owner, a higher epoch, the persistent handle back", async () => {
    const { owner, epoch, reconnected } = await rehearseTakeover();
    assert.deepEqual(
      [owner?.node, epoch, reconnected?.[0]?.open?.kind],
      ["next", 2, v1.HandleKind.PERSISTENT],
    );
  });

  it("leaves no timer that would wake an idle node", async () => {
    const armed = new Set<object>();
    await rehearseTakeover({
      ...realScheduler,
      after(delayMs, run) {
        const timer = realScheduler.after(delayMs, () => armed.delete(timer) && run());
        armed.add(timer);
        return { cancel: () => void armed.delete(timer) };
      },
    });
    await until("its last timer is over", 5_000, () => armed.size === 0);
  });
});
