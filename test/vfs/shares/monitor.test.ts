import assert from "node:assert/strict";
import { chmod, mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ShareOwnership, type ShareRegister } from "../../../src/vfs/shares/share-ownership.js";
import type { Mount } from "../../../src/vfs/shares/mounts.js";
import { MountGroups } from "../../../src/vfs/shares/mount-group.js";
import { ShareMonitor } from "../../../src/vfs/shares/monitor.js";
import { checkRoot } from "../../../src/vfs/shares/open-root.js";
import { PosixVfs } from "../../../src/vfs/posix-vfs.js";
import { ThreadBudget } from "../../../src/vfs/thread-budget.js";
import { realClock, realRandom, realScheduler } from "../../../src/runtime/index.js";
import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { until } from "../../until.js";
import { TestTime } from "../../filenode/world.js";
import { linesOf } from "../../conditions.js";

const doubts = (monitor: ShareMonitor) => linesOf(monitor.conditions(), "error");
const warnings = (monitor: ShareMonitor) => linesOf(monitor.conditions(), "warning");

describe("the monitor of a share", () => {
  let base = "";
  let path = "";
  const monitors: ShareMonitor[] = [];
  let ids = 0;
  let lateMs = 0;
  let serving: string[] = [];
  let noSpace = false;
  let acceptIncoherent = false;
  let rejectedForSpace = 0;
  let known: { uid: string; name: string; share: string } | null = null;
  const register: ShareRegister = {
    cluster: () => known,
    async register(id, replaces) {
      if (noSpace) {
        rejectedForSpace += 1;
        throw new HoldfastError(ErrorCode.DISK_FULL, "the leader's disk is nearly full");
      }
      if (known?.share === id) return "";
      if (known === null || known.share !== replaces) return "refused";
      known = { ...known, share: id };
      return "";
    },
  };

  const keep = async (node: string, mount: Mount | null = null, at = path): Promise<ShareMonitor> => {
    const runtime = new TestTime().runtime(1);
    const clock = { ...realClock, monotonicMs: () => realClock.monotonicMs() + lateMs };
    const monitor = new ShareMonitor({
      node,
      share: "demo",
      path: at,
      runtime: { ...runtime, clock, random: realRandom, scheduler: realScheduler },
      open: () => PosixVfs.open(at),
      mount: async () => mount,
      nodes: () => ["n1", "n2"],
      serving: () => serving,
      ownership: new ShareOwnership({ node, register, adopt: undefined, newId: () => `${++ids}` }),
      fileIds: { fileIds: () => null, choose: async () => {} },
      budget: new ThreadBudget(8),
      groups: new MountGroups(),
      acceptIncoherent,
      filePermissions: node === "with-acls" ? "ACLs" : undefined,
    });
    monitors.push(monitor);
    await monitor.start();
    return monitor;
  };

  beforeEach(async () => {
    base = await mkdtemp(join(tmpdir(), "holdfast-keeper-"));
    path = join(base, "share");
    lateMs = 0;
    serving = [];
    noSpace = false;
    acceptIncoherent = false;
    known = { uid: "c", name: "cluster", share: "" };
  });

  afterEach(async () => {
    for (const monitor of monitors.splice(0)) monitor.stop();
    await rm(base, { recursive: true, force: true, maxRetries: 10 });
  });

  it("says what is missing, and serves by itself once it is there", async () => {
    const monitor = await keep("n1");
    assert.match(monitor.unserved, /^share demo \(.*share\): .*ENOENT.*mounted\?$/);
    await assert.rejects(monitor.vfs.stat("file"), /not there yet/);
    await mkdir(path);
    await writeFile(join(path, "file"), "1");
    await until("the share is served", 20_000, () => monitor.unserved === "");
    assert.equal((await monitor.vfs.stat("file"))?.size, 1);
  });

  it("warns while a share with ACLs lets other local users in, and serves it", async () => {
    await mkdir(path);
    await chmod(path, 0o750);
    const [monitor, plain] = [await keep("with-acls"), await keep("n2")];
    await until("it warns", 20_000, () => warnings(monitor).length > 0 && plain.unserved === "");
    assert.match(
      warnings(monitor).join(),
      /^share demo has ACLs, but its directory has mode 750: .* chmod 700 /,
    );
    assert.deepEqual([monitor.unserved, doubts(monitor), warnings(plain)], ["", [], []]);
    await chmod(path, 0o700);
    await until("it warns no more", 20_000, () => warnings(monitor).length === 0);
  });

  it("gives the same advice at nodes that label an open root at the same time", async () => {
    await mkdir(path);
    const found = await Promise.all([1, 2, 3].map(() => checkRoot("demo", path, "modes", 0o755)));
    for (const each of found) assert.match(each?.next ?? "", /^as the directory's owner, chmod 700 [^,]*$/);
  });

  it("does not take the bare mount point for the share, and goes on once it is mounted again", async () => {
    await mkdir(path);
    await writeFile(join(path, "file"), "old");
    const [monitor] = [await keep("n1"), await keep("n2")];
    await until("the share is on record", 20_000, () => known?.share !== "");
    const open = await monitor.vfs.open("file", { write: true });
    await rename(path, join(base, "away"));
    await mkdir(path);
    await until("it is missed", 20_000, () => monitor.unserved !== "");
    assert.match(monitor.unserved, /nothing of the share stands there: is the storage mounted\?/);
    assert.deepEqual(await readdir(path), [], "nothing was written there");
    // What runs until the lease has ended goes where it belongs.
    await open.write(0, new TextEncoder().encode("OLD"));
    await open.close();
    assert.equal(await readFile(join(base, "away", "file"), "utf8"), "OLD");
    await rm(path, { recursive: true });
    await rename(join(base, "away"), path);
    await until("it is served again", 20_000, () => monitor.unserved === "");
    assert.equal((await monitor.vfs.stat("file"))?.size, 3);
  });

  it("goes on serving while the cluster can put nothing on record", async () => {
    await mkdir(path);
    noSpace = true;
    const monitor = await keep("n1");
    await keep("n2");
    await until("the share was to be put on record", 20_000, () => rejectedForSpace > 1);
    assert.equal(monitor.unserved, "");
    await monitor.vfs.makeDirectory("folder");
    noSpace = false;
    await until("the share is on record", 20_000, () => known?.share !== "");
    assert.equal(monitor.unserved, "");
  });

  it("tells nodes apart that have different directories, as long as nobody knows the right one", async () => {
    await mkdir(path);
    serving = ["n1", "n2"];
    const monitor = await keep("n1");
    assert.deepEqual(doubts(monitor), []);
    lateMs = 10_000;
    assert.match(
      doubts(monitor).join(),
      /n2 has it, too, and is not seen in .*share: is it the same storage/,
    );
    await keep("n2");
    await until("they have met", 20_000, () => doubts(monitor).length === 0);
  });

  it("keeps what it has while the cluster has no identities", async () => {
    known = null;
    await mkdir(path);
    await writeFile(join(path, "file"), "old");
    const monitor = await keep("n1");
    await rename(path, join(base, "away"));
    await mkdir(path);
    await monitor.start();
    assert.equal(monitor.unserved, "");
    assert.equal((await monitor.vfs.stat("file"))?.size, 3);
  });

  it("leaves the share to the others while its mount caches, and serves it once no other does", async () => {
    await mkdir(path);
    const caching = { point: path, type: "nfs4", source: "nas:/x", options: ["rw"] };
    const [n1, n2] = [await keep("n1", caching), await keep("n2", caching)];
    serving = ["n2"];
    assert.match(n1.unserved, /left to n2, since .*mount it with noac,lookupcache=none \(acceptIncoherent/);
    assert.equal(n2.unserved, "");
    serving = ["n1", "n2"];
    await until("the first by name goes on", 20_000, () => n1.unserved === "");
    assert.match(doubts(n1).join(), /one node at a time serves it/);
    assert.match(n2.unserved, /left to n1/);
    serving = [];
    assert.equal(n2.unserved, "");
  });

  it("serves a mount that caches beside others where the operator accepts that", async () => {
    await mkdir(path);
    acceptIncoherent = true;
    serving = ["n1", "n2"];
    const monitor = await keep("n2", { point: path, type: "nfs4", source: "nas:/x", options: ["rw"] });
    assert.equal(monitor.unserved, "");
    assert.match(doubts(monitor).join(), /mount it with noac,lookupcache=none$/);
  });

  it("doubts a mount that caches only where other nodes use the share", async () => {
    await mkdir(path);
    const mount = { point: path, type: "nfs4", source: "nas:/x", options: ["rw"] };
    const monitor = await keep("n1", mount);
    assert.equal(monitor.unserved, "");
    assert.deepEqual(doubts(monitor), []);
    const other = await keep("n2");
    await until("they know of each other", 20_000, () => doubts(monitor).length > 0);
    assert.match(doubts(monitor).join(), /mount it with noac,lookupcache=none$/);
    assert.deepEqual(doubts(other), []);
  });
});
