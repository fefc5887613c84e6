import assert from "node:assert/strict";
import { HUNG_MOUNT_MS } from "../../src/coordinator/fencing.js";
import { coordinatorDefaults } from "../../src/coordinator/index.js";
import { clusterVersionOf } from "../../src/state/index.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { v1 } from "../../src/wire/index.js";
import { House, LEASE_MS } from "./house.js";
import { linesOf } from "../conditions.js";

const NAMES = ["n1", "n2", "n3"];

/** Three nodes with a fence that takes notes. A node confirms its stop once it is in `stopped`. */
async function setup(storageRecoveryMs = 0) {
  const announced: string[] = [];
  const [fenced, unfenced]: [string[], string[]] = [[], []];
  const [stopped, unmounted] = [new Set<string>(), new Set<string>()];
  const fence = { outcome: (): Promise<string> => Promise.resolve("off") };
  const house = await House.of(1, (id) => ({
    config: { ...coordinatorDefaults, raftId: id, name: `n${id}`, clusterId: "test", storageRecoveryMs },
    fenceBegan: (node) => void announced.push(`${node} at n${id}`),
    fence(node) {
      fenced.push(`n${id} fences ${node}`);
      return fence.outcome();
    },
    unfence: async (node) => void unfenced.push(node),
    stopOwn: () => stopped.has(`n${id}`),
    lacksMount: () => unmounted.has(`n${id}`),
  }));
  const { world } = house.cluster;
  for (const name of NAMES) await house.fileNode(name);
  await world.until("level 4", () => clusterVersionOf(house.state().cluster()) >= 4);
  const leader = `n${(await house.cluster.ready()).raftId}`;
  const other = `n${house.cluster.follower().raftId}`;
  const isDown = (name: string) => house.state().node(name)?.status === v1.NodeStatus.NODE_DOWN;
  const down = (name: string) => world.until(`${name} is down`, () => isDown(name));
  const die = (name: string) => {
    house.silence(name);
    house.kill(Number(name.slice(1)));
  };
  return {
    announced,
    house,
    world,
    leader,
    other,
    fenced,
    unfenced,
    stopped,
    unmounted,
    fence,
    isDown,
    down,
    die,
  };
}

describe("a fence", () => {
  it("hits a silent host soon after its lease, also while no other node holds one", async () => {
    const { house, leader, other, fenced, down, die } = await setup();
    for (const name of NAMES) house.silence(name);
    die(other);
    await down(other);
    assert.deepEqual(fenced, [`${leader} fences ${other}`]);
    const [record] = house.state().failovers();
    assert.ok(Number(record?.detectUs) + Number(record?.fenceUs) < (LEASE_MS + 250) * 1_000);
  });

  it("spares a node that confirms its stop", async () => {
    const { house, other, fenced, stopped, down } = await setup();
    stopped.add(other);
    house.silence(other);
    await down(other);
    assert.deepEqual(fenced, []);
  });

  it("spares all in a stall that they share, and at its end those that recover later", async () => {
    const { house, world, fenced, isDown } = await setup();
    for (const name of NAMES) house.silence(name);
    await world.pass(30_000);
    for (const name of NAMES) {
      assert.equal(isDown(name), false, "it may still write");
      await house.fileNode(name, 2);
      await world.pass(2_000);
    }
    await world.pass(2 * HUNG_MOUNT_MS);
    assert.deepEqual(fenced, []);
  });

  it("hits a node whose mount alone hangs with changes in the kernel; a leader has another do it", async () => {
    const { house, world, leader, fenced, isDown, down } = await setup();
    house.silence(leader);
    await world.pass(LEASE_MS + HUNG_MOUNT_MS);
    assert.deepEqual([fenced, isDown(leader)], [[], false]);
    await down(leader);
    assert.deepEqual(fenced, [`n${(await house.cluster.ready()).raftId} fences ${leader}`]);
    assert.notEqual(fenced[0], `${leader} fences ${leader}`);
  });

  it("leaves a survivor whose mount stalls alone its lease and its mount, until the storage has had time to recover", async () => {
    const { house, world, leader, other, fenced, down, die } = await setup(45_000);
    const node = NAMES.find((name) => name !== leader && name !== other) ?? "";
    const isExcused = () =>
      house.any.heartbeat({ node, incarnation: 1, stalledShares: ["a"] }).stalledToo === true;
    assert.equal(isExcused(), false);
    die(other);
    await down(other);
    assert.equal(isExcused(), true);
    house.silence(node);
    await world.pass(40_000);
    assert.deepEqual(fenced, [`${leader} fences ${other}`]);
    await down(node);
    assert.equal(isExcused(), false);
  });

  it("is announced once at each survivor, however often it is tried", async () => {
    const { world, other, announced, fence, die } = await setup();
    fence.outcome = () => Promise.reject(new Error("no quorum"));
    die(other);
    await world.pass(5_000);
    assert.deepEqual(
      announced.sort(),
      NAMES.filter((name) => name !== other).map((name) => `${other} at ${name}`),
    );
  });

  it("is not run when no other file node could take over", async () => {
    const fenced: string[] = [];
    const house = await House.of(1, () => ({ fence: async (node) => String(fenced.push(node)) }));
    const { raftId } = house.cluster.follower();
    await house.fileNode(`n${raftId}`);
    house.silence(`n${raftId}`);
    house.kill(raftId);
    await house.cluster.world.pass(20_000);
    assert.deepEqual(fenced, []);
  });

  it("spares the last host with a mount, until another has mounted again", async () => {
    const { world, leader, other, fenced, unmounted, down, die } = await setup();
    const third = NAMES.find((name) => name !== leader && name !== other) ?? "";
    unmounted.add(leader).add(third);
    die(other);
    await world.pass(20_000);
    assert.deepEqual(fenced, []);
    unmounted.delete(third);
    await down(other);
  });

  it("keeps the next incarnation out while it runs", async () => {
    const { house, world, other, fenced, fence, down, die } = await setup();
    let end = (_said: string) => {};
    fence.outcome = () => new Promise((resolve) => (end = resolve));
    die(other);
    await world.until("it runs", () => fenced.length > 0);
    const early = await house.execute({ registerNode: { node: { name: other, incarnation: 2 } } });
    assert.equal(early.error?.code, ErrorCode.NOT_READY);
    end("off");
    await down(other);
    await house.fileNode(other, 2);
  });

  it("that fails moves nothing, and the leader says why", async () => {
    const { house, world, leader, other, fence, isDown, die } = await setup();
    fence.outcome = () => Promise.reject(new Error("no power switch"));
    die(other);
    await world.pass(5_000);
    assert.equal(isDown(other), false);
    assert.deepEqual(linesOf(house.coordinators.get(Number(leader.slice(1)))?.fencing.conditions()), [
      `${other} cannot be fenced, so its sessions wait: no power switch`,
    ]);
  });

  it("is lifted once, when the node has confirmed that it can write no more", async () => {
    const { house, world, other, unfenced, stopped, down } = await setup();
    house.silence(other);
    await world.pass(LEASE_MS + HUNG_MOUNT_MS);
    await down(other);
    await world.pass(5_000);
    assert.deepEqual(unfenced, []);
    stopped.add(other);
    await world.pass(5_000);
    assert.deepEqual(unfenced, [other]);
  });

  it("cannot be begun by a file server", async () => {
    const { house, other } = await setup();
    const nodeDown = { node: other, incarnation: 1, cause: "orderly stop", beginFence: true };
    assert.equal((await house.execute({ nodeDown })).error?.code, ErrorCode.INVALID_ARGUMENT);
  });
});
