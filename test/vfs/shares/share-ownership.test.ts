import assert from "node:assert/strict";
import { ShareOwnership, type ShareRegister } from "../../../src/vfs/shares/share-ownership.js";
import { readIdentities, readIdentity } from "../../../src/vfs/shares/identity.js";
import { MemoryShare } from "../../../src/testing/memory/memory-share.js";
import { MemoryVfs } from "../../../src/testing/memory/memory-vfs.js";

const ID = (digit: string) => digit.repeat(32);

/** What a cluster has on record of its share, and its nodes. */
class Cluster implements ShareRegister {
  share = "";
  private ids = 0;

  constructor(
    readonly uid: string,
    readonly identities = true,
    readonly former: readonly string[] = [],
  ) {}

  cluster() {
    const { uid, share, former } = this;
    return this.identities ? { uid, name: `name-${uid}`, share, former } : null;
  }

  async register(id: string, replaces: string): Promise<string> {
    if (this.share === id) return "";
    if (this.share !== replaces) return "somebody was faster";
    this.share = id;
    return "";
  }

  node(name: string, adopt?: string): ShareOwnership {
    const newId = () => `${this.uid}${++this.ids}`.padEnd(32, "0");
    return new ShareOwnership({ node: name, register: this, adopt, newId });
  }
}

const at = (share: MemoryShare) => new MemoryVfs(share, "n1");
const FIRST = { held: false, agreed: false };
const AGREED = { held: true, agreed: true };

describe("whose a share is", () => {
  it("puts the directory on record that most nodes see, and refuses any other", async () => {
    const cluster = new Cluster("a");
    const [storage, bare] = [at(new MemoryShare()), at(new MemoryShare())];
    const [n1, n2, n3] = [cluster.node("n1"), cluster.node("n2"), cluster.node("n3")];
    for (const [node, vfs] of [
      [n1, storage],
      [n2, bare],
      [n3, storage],
    ] as const)
      assert.equal(await node.check(vfs, FIRST), "");
    assert.deepEqual([await readIdentities(storage), cluster.share], [[], ""]);
    assert.deepEqual([await n1.check(storage, AGREED), await n3.check(storage, AGREED)], ["", ""]);
    assert.equal((await readIdentity(storage, "a"))?.id, cluster.share);
    assert.match(await n2.check(bare, { held: true, agreed: false }), /nothing of the share.*mounted\?/);
    assert.deepEqual(await readIdentities(bare), []);
    assert.equal(await n2.check(storage, FIRST), "");
  });

  it("takes over what was the share of the cluster that it goes on for, and that one lets go", async () => {
    const [old, next] = [new Cluster("a"), new Cluster("b", true, ["a"])];
    const storage = at(new MemoryShare());
    const [before, after] = [old.node("n1"), next.node("n1")];
    assert.equal(await before.check(storage, AGREED), "");
    next.share = old.share;
    assert.equal(await after.check(storage, FIRST), "");
    assert.equal(next.share === old.share, false);
    assert.match(await before.check(storage, AGREED), /belongs to another cluster \(name-b\)/);
    assert.equal(await after.check(storage, AGREED), "");
  });

  it("comes to one id when all nodes make it at the same time", async () => {
    const cluster = new Cluster("a");
    const storage = new MemoryShare();
    const nodes = ["n1", "n2", "n3"].map((name) => ({
      node: cluster.node(name),
      vfs: new MemoryVfs(storage, name),
    }));
    await Promise.all(nodes.map(({ node, vfs }) => node.check(vfs, AGREED)));
    for (const { node, vfs } of nodes) assert.equal(await node.check(vfs, AGREED), "");
    assert.equal((await readIdentity(at(storage), "a"))?.id, cluster.share);
  });

  it("marks nothing while a member's program knows no marks, and leaves alone what another cluster has marked", async () => {
    const storage = at(new MemoryShare());
    const unnamed = new Cluster("a", false);
    assert.equal(await unnamed.node("n1").check(storage, AGREED), "");
    assert.deepEqual(await readIdentities(storage), []);
    const other = new Cluster("b");
    await other.node("n1").check(storage, AGREED);
    assert.match(await unnamed.node("n1").check(storage, FIRST), /another cluster \(name-b\)/);
    assert.match(await unnamed.node("n1", other.share).check(storage, FIRST), /taken over once/);
  });

  it("refuses what belongs to another cluster, until it is asked for by its id", async () => {
    const former = new Cluster("a");
    const storage = at(new MemoryShare());
    const owner = former.node("n1");
    assert.equal(await owner.check(storage, AGREED), "");
    const cluster = new Cluster("b");
    const rejection = await cluster.node("n1").check(storage, AGREED);
    assert.match(rejection, /belongs to another cluster \(name-a\)/);
    assert.ok(rejection.includes(`adopt: ${former.share} `), rejection);
    assert.match(await cluster.node("n1", ID("0")).check(storage, AGREED), /another cluster/);
    assert.equal(await cluster.node("n1", former.share).check(storage, FIRST), "");
    assert.deepEqual(
      (await readIdentities(storage)).map((each) => each.id),
      [cluster.share],
    );
    assert.match(await owner.check(storage, AGREED), /belongs to another cluster \(name-b\)/);
    // The word that is left in a configuration gives nothing away later.
    const third = new Cluster("c");
    assert.match(await third.node("n1", former.share).check(storage, AGREED), /another cluster \(name-b\)/);
  });

  it("lets new storage take the place of the share for the id that was lost, once", async () => {
    const cluster = new Cluster("a");
    await cluster.node("n1").check(at(new MemoryShare()), AGREED);
    const lost = cluster.share;
    const [fresh, bare] = [at(new MemoryShare()), at(new MemoryShare())];
    assert.ok((await cluster.node("n1").check(fresh, FIRST)).includes(`adopt: ${lost} `));
    assert.equal(await cluster.node("n1", lost).check(fresh, FIRST), "");
    assert.notEqual(cluster.share, lost);
    assert.match(await cluster.node("n2", lost).check(bare, FIRST), /mounted\?/);
    assert.equal(await cluster.node("n2", lost).check(fresh, FIRST), "");
  });

  it("goes on where a mount does not show the mark yet that most nodes have made in this very directory", async () => {
    const cluster = new Cluster("a");
    const storage = new MemoryShare();
    await cluster.node("n1").check(at(storage), AGREED);
    const late = at(storage);
    late.list = async () => ({ names: [], more: false });
    const node = cluster.node("n2");
    assert.equal(await node.check(late, AGREED), "");
    assert.match(await node.check(late, { held: true, agreed: false }), /mounted\?/);
  });

  it("refuses another share of the same cluster", async () => {
    const cluster = new Cluster("a");
    const [one, two] = [at(new MemoryShare()), at(new MemoryShare())];
    await cluster.node("n1").check(one, AGREED);
    const first = cluster.share;
    cluster.share = "";
    await cluster.node("n1").check(two, AGREED);
    cluster.share = first;
    assert.match(await cluster.node("n1").check(two, FIRST), /another share of this cluster/);
  });

  it("puts an identity back that somebody cleared away while the share was in use", async () => {
    const cluster = new Cluster("a");
    const storage = at(new MemoryShare());
    const node = cluster.node("n1");
    await node.check(storage, AGREED);
    await storage.unlink(".holdfast/share-a");
    assert.equal(await node.check(storage, { held: true, agreed: false }), "");
    assert.equal((await readIdentity(storage, "a"))?.id, cluster.share);
  });

  it("takes whatever stands there where the configuration says always", async () => {
    const cluster = new Cluster("a");
    const node = () => cluster.node("n1", "always");
    const [one, two] = [at(new MemoryShare()), at(new MemoryShare())];
    assert.equal(await node().check(one, AGREED), "");
    assert.equal(await node().check(two, FIRST), "");
    assert.equal(await node().check(one, FIRST), "");
    assert.equal(cluster.share, (await readIdentity(one, "a"))?.id);
    const next = new Cluster("b");
    assert.equal(await next.node("n1", "always").check(one, FIRST), "");
    assert.notEqual(next.share, "");
  });

  it("refuses a spoilt identity instead of guessing", async () => {
    const cluster = new Cluster("a");
    const storage = at(new MemoryShare());
    await cluster.node("n1").check(storage, AGREED);
    for (const text of ["", "{", "null", '{"id":7}']) {
      await storage.unlink(".holdfast/share-a");
      const file = await storage.create(".holdfast/share-a");
      await file.write(0, new TextEncoder().encode(text));
      assert.match(await cluster.node("n2").check(storage, FIRST), /another share of this cluster.*damaged/);
    }
  });
});
