import assert from "node:assert/strict";
import { keyConditions, keyCounts } from "../../src/coordinator/key-checks.js";
import { NEWEST_LEVEL } from "../../src/state/index.js";
import { v1 } from "../../src/wire/index.js";
import { unreachableLabel } from "../../src/wire/unreachable-owners.js";
import { assertCode, World } from "./harness.js";

const { ErrorCode } = v1;
const SERVER = { foreign: true, handsOverKeys: true, labels: { group: "billing" } };
const by = (node: string) => ({ key: "k", node, nodeIncarnation: 1 });

/** The servers s1 and s2 of one group, and a key that s1 has claimed. */
function claimed(claim: v1.IClaimKey = {}, level = NEWEST_LEVEL) {
  const world = new World({ nodes: [], level });
  for (const name of ["s1", "s2"]) world.register(name, 1, SERVER);
  const epoch = world.ok({ claimKey: { ...by("s1"), ...claim } }).key?.epoch ?? 0;
  const offer = (to = "") => world.run({ handOverKey: { ...by("s1"), epoch, to } });
  const leave = (name: string) => world.register(name, 1, { ...SERVER, leaving: true });
  return { world, epoch, offer, leave, key: () => world.machine.key("k") };
}

describe("a resume key that its owner offers", () => {
  it("goes to the peer that it names, but not to another group, or to a server that leaves", () => {
    const { world, offer, leave, key } = claimed();
    world.register("m1", 1, { ...SERVER, labels: { group: "mail" } });
    world.register("s3", 1, SERVER);
    leave("s3");
    for (const to of ["", "s1", "m1", "s3", "s9"]) assertCode(offer(to), ErrorCode.NO_CHANGE);
    offer("s2");
    assert.equal(key()?.owner, "s2");
  });

  it("goes to any peer if its owner leaves, which then gets a new key only if it insists", () => {
    const { world, offer, leave, key } = claimed();
    leave("s1");
    world.restart();
    offer();
    assert.equal(key()?.owner, "s2");
    const claimKey = { ...by("s1"), key: "new" };
    assert.equal(world.run({ claimKey }).error?.owner?.node, "s2");
    world.ok({ claimKey: { ...claimKey, despiteDrain: true } });
    world.register("s1", 2, SERVER);
    assert.equal(world.machine.node("s1")?.leaving, false);
  });

  it("stays below cluster version 15, where the new fields of a claim count for nothing", () => {
    const { offer, leave, key } = claimed({ idleMs: 1_000, oneRequest: true }, 14);
    leave("s1");
    assertCode(offer("s2"), ErrorCode.NO_CHANGE);
    assert.deepEqual([key()?.ttlMs, key()?.provisional, key()?.oneRequest], [0, false, false]);
  });
});

describe("a provisional resume key", () => {
  it("expires", () => {
    const { world, epoch, key } = claimed({ idleMs: 1_000 });
    world.restart();
    const deadlineMs = key()?.expiresMs ?? 0;
    world.nowMs = deadlineMs;
    world.ok({ expireKey: { key: "k", epoch, deadlineMs } });
    assert.equal(key(), undefined);
  });

  it("stays once something is stored, whatever claims come later", () => {
    const { world, epoch, key } = claimed({ idleMs: 1_000 });
    const deadlineMs = key()?.expiresMs ?? 0;
    world.ok({ storeKey: { ...by("s1"), epoch } });
    world.ok({ claimKey: { ...by("s1"), idleMs: 1_000, renews: true } });
    world.nowMs = deadlineMs;
    assertCode(world.run({ expireKey: { key: "k", epoch, deadlineMs } }), ErrorCode.NO_CHANGE);
    assert.deepEqual([key()?.ttlMs, key()?.expiresMs], [0, 0]);
  });

  it("keeps a time to live that a claim has given it", () => {
    const { world, epoch, key } = claimed({ idleMs: 1_000 });
    world.ok({ claimKey: { ...by("s1"), ttlMs: 1_000 } });
    world.ok({ storeKey: { ...by("s1"), epoch } });
    assert.equal(key()?.ttlMs, 1_000);
  });
});

describe("a resume key of one request", () => {
  it("is counted apart at its owner, also after a restart and a failover", () => {
    const { world } = claimed({ oneRequest: true });
    world.ok({ claimKey: { ...by("s1"), key: "account" } });
    world.restart();
    assert.deepEqual(keyCounts(world.machine), [{ node: "s1", keys: 2, requests: 1 }]);
    world.kill("s1");
    assert.deepEqual(keyCounts(world.machine), [{ node: "s2", keys: 2, requests: 1 }]);
  });
});

describe("an owner that a peer cannot reach", () => {
  it("is a condition with its address and the cause, until it has ended", () => {
    const { world } = claimed();
    world.register("s1", 1, { ...SERVER, grpcAddress: "10.0.0.1:8801" });
    const [label, value] = unreachableLabel("s1", 1, "ECONNREFUSED");
    world.register("s2", 1, { ...SERVER, labels: { ...SERVER.labels, [label]: value } });
    assert.deepEqual(
      keyConditions(world.machine).map(({ code, text }) => [code, text]),
      [["KEY_OWNER_UNREACHABLE", "s1 cannot be reached at 10.0.0.1:8801 by s2 (ECONNREFUSED)"]],
    );
    world.kill("s1");
    assert.deepEqual(keyConditions(world.machine), []);
  });
});
