import assert from "node:assert/strict";
import { AddressPlan, virtualIpLabels } from "../../src/node/virtual-ips/plan.js";
import { AddressPlanner } from "../../src/node/virtual-ips/planner.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import type { v1 } from "../../src/wire/index.js";
import { World } from "../state/harness.js";

const NODES = ["n1", "n2", "n3"];
const SIX = [10, 11, 12, 13, 14, 15].map((last) => `192.0.2.${last}`);

function cluster({ balancesItself = false, started = NODES } = {}) {
  const world = new World({ nodes: [], level: NEWEST_LEVEL });
  for (const [i, name] of NODES.entries()) world.ok({ setMember: { member: { raftId: i + 1, name } } });
  const replica = {
    get state() {
      return world.machine;
    },
    leader: () => ({ isLeader: true, ready: true, term: 1, leaderId: 1 }),
    propose: async (command: v1.ICommand) => world.run(command),
    readBarrier: async () => world.index,
  };
  const planner = new AddressPlanner(replica, { monotonicMs: () => world.nowMs }, balancesItself);
  const incarnationOf = (name: string) => world.machine.node(name)?.incarnation ?? 0;
  const start = (name: string, addresses = SIX) =>
    world.ok({
      registerNode: {
        node: { name, incarnation: incarnationOf(name) + 1, labels: virtualIpLabels(addresses) },
      },
    });
  const stop = (node: string) => world.ok({ nodeDown: { node, incarnation: incarnationOf(node) } });
  /** The number of each address's node, after the leader has looked. */
  const spread = async () => {
    await planner.review();
    return SIX.map((address) => new AddressPlan(world.machine).nodeOf(address).slice(1) || "-").join("");
  };
  /** The same, just before and after the time that a node gets to finish its start. */
  const aroundStart = async () => {
    await spread();
    world.nowMs += 4_999;
    const before = await spread();
    world.nowMs += 1;
    return [before, await spread()];
  };
  for (const name of started) start(name);
  return { world, planner, start, stop, spread, aroundStart };
}

describe("the plan of several virtual IPs", () => {
  it("waits until every node has them", async () => {
    const { start, stop, spread } = cluster({ started: ["n1", "n2"] });
    assert.equal(await spread(), "------");
    start("n3", SIX.slice(0, 1));
    stop("n3");
    assert.equal(await spread(), "------");
    start("n3");
    assert.equal(await spread(), "123123");
  });

  it("gives those of a dead node to their standbys, which differ", async () => {
    const { world, stop, spread } = cluster();
    await spread();
    world.restart();
    assert.equal(
      SIX.map((address) => new AddressPlan(world.machine).standbyOf(address)).join(),
      "n2,n1,n1,n3,n3,n2",
    );
    stop("n1");
    assert.equal(await spread(), "223323");
  });

  for (const balancesItself of [false, true])
    it(`${balancesItself ? "ends" : "only reports"} a lasting imbalance after a node's return`, async () => {
      const { world, planner, start, stop, spread } = cluster({ balancesItself });
      await spread();
      stop("n1");
      await spread();
      start("n1");
      assert.deepEqual([await spread(), planner.hasLastingImbalance], ["223323", false]);
      world.nowMs += 120_000;
      assert.ok(planner.hasLastingImbalance);
      assert.equal(await spread(), balancesItself ? "121323" : "223323");
    });

  it("spreads them over started nodes when most were down, and then leaves an operator's move alone", async () => {
    const { planner, start, stop, spread, aroundStart } = cluster();
    await spread();
    for (const node of ["n2", "n3"]) stop(node);
    assert.equal(await spread(), "111111");
    start("n2");
    assert.deepEqual(await aroundStart(), ["111111", "222111"]);
    start("n3");
    assert.deepEqual(await aroundStart(), ["222111", "322311"]);
    assert.equal(await spread(), "322311");
    await planner.move({ address: "192.0.2.10", to: "n2" }, Infinity);
    assert.equal(await spread(), "222311");
  });

  it("spreads them over started nodes when none has stayed up", async () => {
    const { start, stop, spread, aroundStart } = cluster();
    for (const node of NODES) {
      await spread();
      stop(node);
      await spread();
      start(node);
    }
    const sorted = (await aroundStart()).map((nodes) => nodes.split("").sort().join(""));
    assert.deepEqual(sorted, ["111222", "112233"]);
  });

  it("gives none to a node that keeps failing after an outage, until it has stayed up", async () => {
    const { world, start, stop, spread, aroundStart } = cluster({ balancesItself: true });
    for (const node of ["n2", "n3"]) stop(node);
    await spread();
    for (const node of ["n2", "n3"]) start(node);
    assert.match((await aroundStart()).join(" "), /^1{6} .*2/);
    stop("n2");
    const without = await spread();
    start("n2");
    assert.deepEqual(await aroundStart(), [without, without]);
    world.nowMs += 120_000;
    assert.equal((await spread()).split("").sort().join(""), "112233");
  });

  it("leaves a cordoned node, unless all are cordoned", async () => {
    const { world, stop, spread } = cluster();
    await spread();
    for (const node of ["n1", "n2"]) world.ok({ scheduleNode: { node, cordoned: true } });
    assert.equal(await spread(), "333333");
    stop("n3");
    assert.equal(await spread(), "121212");
  });

  it("forgets an address that no node has any more", async () => {
    const { start, stop, spread } = cluster();
    await spread();
    for (const node of NODES) stop(node);
    for (const node of NODES) start(node, SIX.slice(0, 3));
    assert.equal(await spread(), "123---");
  });

  it("moves one for an operator, or says why not", async () => {
    const { world, planner, stop, spread } = cluster();
    const address = "192.0.2.10";
    const move = (more: v1.IMoveAddressesRequest) => planner.move({ address, to: "n2", ...more }, Infinity);
    await spread();
    const moves = [{ address, from: "n1", to: "n2" }];
    assert.deepEqual([await move({ dryRun: true }), await spread()], [{ moves }, "123123"]);
    assert.deepEqual([await move({}), await spread(), await move({})], [{ moves }, "223123", { moves: [] }]);
    assert.equal(world.run({ moveVirtualIps: { moves } }).error?.code, ErrorCode.PRECONDITION_FAILED);
    stop("n3");
    await assert.rejects(move({ to: "n3" }), /n3 cannot take 192.0.2.10/);
    await assert.rejects(move({ to: "n4" }), /no node n4/);
    await assert.rejects(move({ address: "files" }), /no virtual IP files; known are 192.0.2.10, /);
  });
});
