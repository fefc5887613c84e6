import assert from "node:assert/strict";
import { SilentHosts, type SilentHostsEnv } from "../../src/fence/silent-hosts.js";
import { v1 } from "../../src/wire/index.js";
import { quiet, TestTime } from "../filenode/world.js";

const LEASE_MS = 3_000;
const [NODE_HOST, STORAGE_HOST] = ["192.0.2.2", "198.51.100.2"];
const MOUNTS = ["fs/1", "fs/2"];

/** A leader, and a node `n2` that has stopped. Its host is silent in both networks unless a test says otherwise. */
function setup() {
  const time = new TestTime();
  const evicted: string[] = [];
  const node = {
    name: "n2",
    incarnation: 4,
    status: v1.NodeStatus.NODE_DOWN,
    changedRevision: 9,
    grpcAddress: `${NODE_HOST}:7401`,
    labels: { "fence.ceph.a": "fs/1", "fence.ceph.b": "fs/2" },
  };
  const world = {
    respondsAt: [] as string[],
    leads: true,
    isPaused: false,
    reason: "",
    readBarrier: async () => 1,
    evict: async () => {},
  };
  const state = {
    nodes: () => [node],
    node: () => node,
    cluster: () => ({ pause: world.isPaused ? {} : null }),
    failovers: () => [{ id: 1, revision: 9, from: "n2", reason: world.reason }],
  };
  const evict = (mount: string) => world.evict().then(() => evicted.push(mount));
  new SilentHosts({
    runtime: time.runtime(1),
    replica: { state, leader: () => ({ ready: world.leads }), readBarrier: () => world.readBarrier() },
    storage: { kind: "ceph", ownClients: { evict }, hostOf: () => STORAGE_HOST },
    leaseMs: LEASE_MS,
    isSilent: async ({ host }: { host: string }) => !world.respondsAt.includes(host),
  } as unknown as SilentHostsEnv);
  const pass = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 250) await quiet().then(() => time.advance(250));
    await quiet();
  };
  return { node, world, evicted, pass };
}

type Scene = ReturnType<typeof setup>;

describe("the mounts of a node that is down without a fence", () => {
  it("are evicted once, when its host has been silent for a lease", async () => {
    const { world, evicted, pass } = setup();
    await pass(LEASE_MS);
    world.respondsAt = [NODE_HOST];
    await pass(1_000);
    world.respondsAt = [];
    await pass(LEASE_MS);
    assert.deepEqual(evicted, []);
    await pass(1_000);
    assert.deepEqual(evicted, MOUNTS);
    await pass(20_000);
    assert.deepEqual(evicted, MOUNTS);
  });

  for (const [when, arrange] of Object.entries<(scene: Scene) => unknown>({
    "the host responds at the node's address": ({ world }) => world.respondsAt.push(NODE_HOST),
    "the host responds only in the storage's network": ({ world }) => world.respondsAt.push(STORAGE_HOST),
    "failovers are paused": ({ world }) => (world.isPaused = true),
    "this member does not lead": ({ world }) => (world.leads = false),
    "this leader is cut off itself": ({ world }) => (world.readBarrier = () => Promise.reject(new Error())),
    "a fence has evicted them": ({ world }) => (world.reason = "evicted client.1"),
    "the node has returned, which the leader had not applied": ({ world, node }) =>
      (world.readBarrier = async () => {
        node.status = v1.NodeStatus.NODE_UP;
        return ++node.incarnation;
      }),
  }))
    it(`stay if ${when}`, async () => {
      const scene = setup();
      arrange(scene);
      await scene.pass(20_000);
      assert.deepEqual(scene.evicted, []);
    });

  it("are evicted when the storage responds again", async () => {
    const { world, evicted, pass } = setup();
    world.evict = () => Promise.reject(new Error("no MDS"));
    await pass(10_000);
    world.evict = async () => {};
    await pass(6_000);
    assert.deepEqual(evicted, MOUNTS);
  });
});
