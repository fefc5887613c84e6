import assert from "node:assert/strict";
import { OwnMounts, type OwnMountsEnv } from "../../src/fence/own-mounts.js";
import { linesOf } from "../conditions.js";

describe("what status says about an evicted mount", () => {
  const failovers = () => [{ id: 7, revision: 5, from: "n1", reason: "evicted client 41" }];
  const mounts = new OwnMounts({ node: "n1", replica: { state: { failovers } } } as unknown as OwnMountsEnv);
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
      assert.match(linesOf(mounts.conditions(true)).join(), advice);
    });
});
