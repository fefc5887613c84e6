import assert from "node:assert/strict";
import type { CoordinatorClient } from "../../src/coordinator/api.js";
import type { MemoryFaults } from "../../src/testing/memory/memory-vfs.js";
import { hiddenNames } from "./effects/operations.js";
import { quiet, TestClient, World } from "./world.js";

/** Clients with an open file and staged content at n1. `costs` counts what n2 does from then on. */
async function clientsAtOneNode(count: number) {
  const world = new World();
  world.init();
  const costs = { commands: 0, sessionsRead: 0, listings: 0 };
  const inner = world.coordinator.client();
  const coordinator: CoordinatorClient = {
    ...inner,
    execute(...command) {
      costs.commands += 1;
      return inner.execute(...command);
    },
    async query(query) {
      const response = await inner.query(query);
      costs.sessionsRead += response.sessions?.length ?? 0;
      return response;
    },
  };
  const storage: { faults: MemoryFaults } = { faults: () => {} };
  const faults: MemoryFaults = (operation, path, phase) => {
    if (operation === "list" && phase === "before") costs.listings += 1;
    return storage.faults(operation, path, phase);
  };
  // It hears of nothing, like a host that has just failed.
  const n1 = await world.start("n1", { coordinator: { ...inner, watch: () => () => {} } });
  const n2 = await world.start("n2", { coordinator, faults });
  const clients: TestClient[] = [];
  for (let i = 1; i <= count; i++) {
    const client = await TestClient.make(i).open(n1);
    await client.openFile(`file-${i}`);
    await client.must({ stage: { share: "demo", path: "new", staged: client.guid, data: Buffer.of(i) } });
    clients.push(client);
  }
  const costOf = async (work: () => unknown) => {
    await quiet();
    Object.assign(costs, { commands: 0, sessionsRead: 0, listings: 0 });
    await work();
    await quiet();
    return { ...costs };
  };
  const replace = async ({ guid, info }: TestClient) =>
    assert.equal((await new TestClient(guid).askForSession(n2, info.sessionId ?? 0)).error ?? null, null);
  return { world, n1, n2, clients, storage, costOf, replace };
}

describe("the failover of many sessions", () => {
  it("costs one client the same beside 2 others as beside 50", async () => {
    const costBeside = async (others: number) => {
      const { world, n1, clients, costOf, replace } = await clientsAtOneNode(others + 1);
      world.kill(n1);
      return costOf(() => replace(clients[0] as TestClient));
    };
    assert.deepEqual(await costBeside(50), await costBeside(2));
  });

  it("shares one sweep of the storage among the sessions that end during another", async () => {
    const { world, n1, clients, storage, costOf, replace } = await clientsAtOneNode(30);
    const [first, stays, ...others] = clients as [TestClient, TestClient, ...TestClient[]];
    world.kill(n1);
    const one = await costOf(() => replace(first));
    const all = await costOf(async () => {
      let respond = () => {};
      const responds = new Promise<void>((resolve) => (respond = resolve));
      storage.faults = (operation) => (operation === "list" ? responds : undefined);
      for (const client of others) await replace(client);
      respond();
    });
    assert.equal(all.listings, 2 * one.listings);
    assert.equal(hiddenNames(world.share).length, 1);
    await costOf(() => replace(stays));
    assert.deepEqual(hiddenNames(world.share), []);
  });

  it("goes on sweeping after a sweep has failed", async () => {
    const { world, n1, clients, storage, costOf, replace } = await clientsAtOneNode(2);
    world.kill(n1);
    storage.faults = () => Promise.reject(new Error("the storage fails"));
    await costOf(() => replace(clients[0] as TestClient));
    assert.equal(hiddenNames(world.share).length, 2);
    storage.faults = () => {};
    await costOf(() => replace(clients[1] as TestClient));
    assert.equal(hiddenNames(world.share).length, 1);
  });

  for (const way of ["replaces", "resumes"])
    it(`wakes a client that ${way} its session for the events of that session alone`, async () => {
      const { world, n1, n2, clients, costOf, replace } = await clientsAtOneNode(5);
      const [waiting, ...others] = clients as [TestClient, ...TestClient[]];
      const resume = () => {
        waiting.dial(n2);
        return waiting.must({ attach: { resume: { context: waiting.context(), lostOwner: true } } });
      };
      let isBack = false;
      const back = (way === "replaces" ? replace(waiting) : resume()).then(() => (isBack = true));
      const cost = await costOf(() => others.map((client) => client.hangUp()));
      assert.deepEqual([isBack, cost], [false, { commands: 0, sessionsRead: 0, listings: 0 }]);
      // No time passes, so it is not a timer that wakes it.
      world.kill(n1);
      await back;
    });
});
