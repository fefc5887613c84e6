import assert from "node:assert/strict";
import { OwnMounts, type OwnMountsEnv } from "../../src/fence/own-mounts.js";
import { linesOf } from "../conditions.js";
import { TestTime } from "../filenode/world.js";

describe("what status says about an evicted mount", () => {
  const failovers = () => [{ id: 7, revision: 5, from: "n1", reason: "evicted client 41" }];
  const parts = { node: "n1", replica: { state: { failovers } }, shares: () => [] };
  const mounts = new OwnMounts(parts as unknown as OwnMountsEnv);
  const original = process.env;
  afterEach(() => {
    process.env = original;
  });

  for (const [where, env, advice] of [
    ["on a host", {}, /; on n1: mount -a$/],
    ["in a container", { container: "oci" }, /; stop the containers of n1 .* on their host/],
    ["in a pod", { container: "oci", KUBERNETES_SERVICE_HOST: "192.0.2.1" }, /; delete the pod of n1/],
  ] as const)
    it(`can be followed ${where}`, () => {
      process.env = env;
      assert.match(linesOf(mounts.conditions(mounts.awaitingOperator(() => false))).join(), advice);
    });
});

describe("a host with two mounts", () => {
  it("waits for its operator until each has worked since the fence", async () => {
    const failovers = () => [{ id: 7, revision: 5, from: "n1", reason: "evicted client 41" }];
    const replica = { state: { failovers }, appliedIndex: 4 };
    const mounts = new OwnMounts({
      node: "n1",
      runtime: new TestTime().runtime(1),
      replica,
      storage: { kind: "ceph", identify: async (path: string) => path },
      labels: {},
      serving: () => 0,
      shares: () => ["a", "b"],
      mountOf: async (point: string) => ({ point }),
      adopt: async () => true,
    } as unknown as OwnMountsEnv);
    const waiting = () => mounts.awaitingOperator(() => false);
    for (const share of ["a", "b"]) await mounts.opened(share, `/${share}`);
    replica.appliedIndex = 6;
    assert.deepEqual(waiting(), ["/a", "/b"]);
    await mounts.opened("a", "/a");
    assert.deepEqual(waiting(), ["/b"]);
    await mounts.opened("b", "/b");
    assert.deepEqual(waiting(), []);
  });
});
