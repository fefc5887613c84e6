import assert from "node:assert/strict";
import { CoordinatorLink } from "../../src/client/coordinator-link.js";
import { resolveOptions } from "../../src/client/options.js";
import type { v1 } from "../../src/wire/index.js";
import { FakeNetwork, NOBODY, type ServerStream } from "./fake-network.js";
import { World } from "./world.js";

describe("client: the link to the coordinators", () => {
  /** n1 responds to a command after `delayMs`, and to pings at once. Returns the node of each response to ten commands. */
  async function servedBy(delayMs: number, deadlineMs: number): Promise<string[]> {
    const world = new World();
    const network = new FakeNetwork(world);
    const nodes = ["n1:1", "n2:1"];
    for (const address of nodes)
      network.add(address, NOBODY, {
        accept: (stream: ServerStream<v1.ICoordinatorResponse>) => ({
          onMessage({ id = 0, command }: v1.ICoordinatorRequest) {
            const afterMs = command && address === nodes[0] ? delayMs : 0;
            world.runtime.scheduler.after(afterMs, () => stream.send({ id, result: {} }));
          },
          onClosed() {},
        }),
      });
    const link = new CoordinatorLink(network, world.runtime, resolveOptions({ nodes }));
    link.leavesStalledNodes = true;
    const served = [];
    for (let i = 0; i < 10; i++) {
      const call = link.call({ command: {} }, deadlineMs).then(() => link.address());
      served.push(await world.settle(call.catch(() => "none")));
    }
    link.close();
    return served;
  }

  it("leaves a node that commits nothing, although each call expires soon", async () => {
    const served = await servedBy(60_000, 600);
    assert.deepEqual(served, [...Array(3).fill("none"), ...Array(7).fill("n2:1")]);
  });

  it("stays at a node that is only slow", async () => {
    assert.deepEqual(await servedBy(1_500, 5_000), Array(10).fill("n1:1"));
  });
});
