import assert from "node:assert/strict";
import type { Vfs } from "../../src/vfs/api.js";
import { SelfFence } from "../../src/filenode/lease/self-fence.js";
import { shareGate, ShareRoot } from "../../src/vfs/share-gate.js";
import { quiet, TestTime } from "./world.js";

/** A process at incarnation 5 whose lease has run out, over a share whose calls hang until they are released. */
function setup() {
  const time = new TestTime();
  const lease = {
    incarnation: 5,
    withheld: "",
    left: 0,
    leftMs: () => lease.left,
    revoked: () => void revocations++,
  };
  let revocations = 0;
  const releases: (() => void)[] = [];
  const hang = () => new Promise<null>((resolve) => releases.push(() => resolve(null)));
  const selfFence = new SelfFence(time.runtime(1).scheduler, () => lease);
  const share = { unlink: hang, stat: hang } as unknown as Vfs;
  const node = { name: "n1", lease, changes: selfFence.changes };
  const vfs = shareGate(new ShareRoot("demo").replace(share), undefined, node);
  const pass = async () => {
    await quiet();
    time.advance(100);
    await quiet();
  };
  const release = async () => {
    for (const go of releases.splice(0)) go();
    await pass();
  };
  return { lease, selfFence, vfs, pass, release, revocations: () => revocations };
}

describe("a node that is asked to stop", () => {
  it("confirms at once for a process before it, and goes on serving", () => {
    const { selfFence, vfs, revocations } = setup();
    void vfs.unlink("a");
    assert.equal(selfFence.stop(4), true);
    assert.deepEqual([revocations(), selfFence.serving], [0, 5]);
    assert.equal(new SelfFence(new TestTime().runtime(1).scheduler, () => null).stop(5), true);
  });

  it("gives its incarnation up, and confirms once no change is in the kernel", async () => {
    const { selfFence, vfs, release, revocations } = setup();
    void vfs.unlink("a");
    assert.deepEqual([selfFence.stop(5), selfFence.stop(5)], [false, false]);
    assert.deepEqual([revocations(), selfFence.serving], [1, 0]);
    await release();
    void vfs.stat("a");
    assert.equal(selfFence.stop(5), true, "a lookup that hangs harms nothing");
  });

  it("does not confirm while its lease lasts", () => {
    const { selfFence, lease } = setup();
    lease.left = 1;
    assert.deepEqual([selfFence.stop(5), selfFence.stop(5)], [false, false]);
  });

  it("registers again only when its changes have ended and its shares work", async () => {
    const { selfFence, vfs, lease, pass, release } = setup();
    let mayRegister = false;
    void vfs.unlink("a");
    void selfFence.beforeNextIncarnation().then(() => (mayRegister = true));
    await pass();
    assert.equal(mayRegister, false);
    lease.withheld = "a share does not answer";
    await release();
    assert.equal(mayRegister, false);
    lease.withheld = "";
    await pass();
    assert.equal(mayRegister, true);
  });
});
