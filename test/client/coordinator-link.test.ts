import assert from "node:assert/strict";
import { CoordinatorLink } from "../../src/client/connection/coordinator-link.js";
import { resolveOptions } from "../../src/client/connection/options.js";
import type { HoldfastError } from "../../src/wire/errors.js";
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

  /** n1 commits one command every 100 ms, the newest first. n2 commits nothing. */
  function backlog() {
    const world = new World();
    const network = new FakeNetwork(world);
    const got: number[][] = [];
    const nodes = ["n1:1", "n2:1"];
    for (const address of nodes)
      network.add(address, NOBODY, {
        accept(stream: ServerStream<v1.ICoordinatorResponse>) {
          const open: number[] = [];
          const all = got[got.push([]) - 1] ?? [];
          const commit = () => {
            if (open.length > 0) stream.send({ id: open.pop() ?? 0, result: { revision: 1 } });
            world.runtime.scheduler.after(100, commit);
          };
          if (address === nodes[0]) commit();
          return {
            onMessage({ id, command }: v1.ICoordinatorRequest) {
              if (command) for (const ids of [open, all]) ids.push(id ?? 0);
              else stream.send({ id: id ?? 0, answer: {} });
            },
            onClosed() {},
          };
        },
      });
    const link = new CoordinatorLink(network, world.runtime, resolveOptions({ nodes }));
    const store = (deadlineMs: number) =>
      link.call({ command: { storeKey: { state: new Uint8Array(63 * 1024) } } }, deadlineMs);
    return { world, link, got, store };
  }

  it("stays at a node that commits, although its oldest call waits", async () => {
    const { world, link, got, store } = backlog();
    await world.settle(Promise.all(Array.from({ length: 60 }, () => store(10_000))));
    assert.deepEqual(
      got.map((ids) => ids.length),
      [60],
    );
    link.close();
  });

  it("sends one window of its backlog after a reconnect, and knows that the rest was not done", async () => {
    const { world, link, got, store } = backlog();
    await world.settle(store(1_000));
    link.leave("n1:1");
    const ends = Array.from({ length: 60 }, () =>
      store(1_000).catch((error: HoldfastError) => error.codeName),
    );
    assert.deepEqual(await world.settle(Promise.all(ends)), [
      ...Array(8).fill("OUTCOME_UNKNOWN"),
      ...Array(52).fill("DEADLINE_EXCEEDED"),
    ]);
    assert.deepEqual(
      got.map((ids) => ids.length),
      [1, 8],
    );
    link.close();
  });

  it("stays at a node that is only slow", async () => {
    assert.deepEqual(await servedBy(1_500, 5_000), Array(10).fill("n1:1"));
  });
});
