import assert from "node:assert/strict";
import { type MountPoint, Remounts, type StorageClient } from "../../src/fence/remounts.js";
import { quiet, TestTime } from "../filenode/world.js";

/** A host whose mount `m1` has the client `fs/1`. `steps` records what reaches the storage and the root unit. */
function setup(
  clients: StorageClient[] = [{ identity: "fs/1", mountId: "m1" }],
  path = "/srv",
  time = new TestTime(),
) {
  const others: Remounts[] = [];
  const steps: string[] = [];
  const host = {
    mountId: "m1" as string | null,
    isInUse: true,
    isStalled: true,
    hasEnded: false,
    isEvicted: false,
    evict: async () => {},
    mount: async () => {},
  };
  const point: MountPoint = {
    path,
    clients,
    setClients: async (next) => void Object.assign(point, { clients: next }),
    mountId: async () => host.mountId,
    hasEnded: async () => host.hasEnded,
    async remount() {
      host.mountId = null;
      await host.mount();
      // The kernel reuses the device number.
      Object.assign(host, { mountId: "m1", hasEnded: false });
      steps.push("remount");
    },
  };
  const ownClients = {
    isEvicted: async () => host.isEvicted,
    evict: (identity: string) => host.evict().then(() => steps.push(`evict ${identity}`)),
  };
  const remounts = new Remounts({
    runtime: time.runtime(1),
    storage: { ownClients },
    point,
    others: () => others,
    isInUse: () => host.isInUse,
    isStalled: () => host.isStalled,
    wasFenced: () => false,
  });
  const pass = async (seconds: number) => {
    for (let i = 0; i < seconds; i++) await quiet().then(() => time.advance(1_000));
    await quiet();
  };
  return { host, steps, remounts, pass, time, others };
}

/** A host with a second mount below the first. */
function nested(identity: string) {
  const outer = setup();
  const inner = setup([{ identity, mountId: "m1" }], "/srv/archive", outer.time);
  outer.others.push(inner.remounts);
  inner.others.push(outer.remounts);
  return { outer, inner, pass: outer.pass };
}

describe("a host that mounts its storage again", () => {
  it("never forces a mount that only hangs", async () => {
    const { steps, pass } = setup();
    await pass(100);
    assert.deepEqual(steps, []);
  });

  for (const [what, fault] of Object.entries({
    "was evicted": { isEvicted: true },
    "has crashed": { hasEnded: true },
    "is missing": { mountId: null },
  }))
    it(`shuts the old client out first if the mount ${what}, and leaves a new one that hangs alone`, async () => {
      const { host, steps, pass } = setup();
      Object.assign(host, fault);
      await pass(30);
      assert.deepEqual(steps, ["evict fs/1", "remount"]);
    });

  for (const step of ["evict", "mount"] as const)
    it(`says why it cannot ${step}, and tries until it can`, async () => {
      const { host, steps, remounts, pass } = setup();
      host.hasEnded = true;
      host[step] = () => Promise.reject(new Error("no MDS"));
      await pass(30);
      assert.deepEqual([steps.includes("remount"), remounts.failure], [false, "no MDS"]);
      host[step] = async () => {};
      await pass(2);
      assert.deepEqual([steps, remounts.cause], [["evict fs/1", "remount"], ""]);
    });

  it("evicts the client of an earlier boot at once, and keeps the present mount", async () => {
    const { host, steps, pass } = setup([{ identity: "fs/1", mountId: "of an earlier boot" }]);
    host.isEvicted = true;
    await pass(1);
    assert.deepEqual(steps, ["evict fs/1"]);
    await pass(30);
    assert.deepEqual(steps, ["evict fs/1"]);
  });

  it("evicts a client that another has replaced, but not one whose address has become known", async () => {
    const { steps, remounts, pass } = setup();
    await remounts.adopt("fs/12");
    await remounts.adopt("fs/12/1/10.0.0.1:0/7");
    await pass(10);
    assert.deepEqual(steps, ["evict fs/1"]);
  });

  it("keeps a mount that an operator has made during the eviction", async () => {
    const { host, steps, remounts, pass } = setup();
    host.hasEnded = true;
    host.evict = () => {
      host.hasEnded = false;
      return remounts.adopt("fs/2");
    };
    await pass(10);
    assert.deepEqual(steps, ["evict fs/1"]);
  });

  it("serves from no mount while the root unit runs", async () => {
    const { host, remounts, pass } = setup();
    host.hasEnded = true;
    host.mount = () => new Promise(() => {});
    await pass(1);
    await assert.rejects(remounts.adopt("fs/2"), /being mounted again/);
  });
});

describe("a host with a mount below another", () => {
  it("mounts the inner one only after the outer one, whose unmount would detach it", async () => {
    const { outer, inner, pass } = nested("fs/2");
    outer.host.hasEnded = true;
    outer.host.mount = () => Promise.reject(new Error("no MDS"));
    await pass(2);
    inner.host.mountId = null;
    await pass(10);
    assert.deepEqual(inner.steps, ["evict fs/2"]);
    outer.host.mount = async () => {};
    await pass(3);
    assert.deepEqual(inner.steps, ["evict fs/2", "remount"]);
  });

  it("leaves the outer one alone while the inner one cannot be mounted", async () => {
    const { outer, inner, pass } = nested("fs/2");
    inner.host.hasEnded = true;
    inner.host.mount = () => Promise.reject(new Error("no MDS"));
    await pass(30);
    assert.deepEqual([outer.steps, inner.remounts.failure], [[], "no MDS"]);
  });

  for (const isInUse of [true, false])
    it(`does not evict the client of both when the inner one is unmounted ${isInUse ? "with" : "without"} a share`, async () => {
      const { inner, pass } = nested("fs/1");
      await pass(2);
      Object.assign(inner.host, { mountId: null, isInUse });
      await pass(10);
      assert.deepEqual(inner.steps, isInUse ? ["remount"] : []);
    });
});
