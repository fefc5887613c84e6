import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { cephFence } from "../../src/fence/ceph.js";
import { endpointOf } from "../../src/fence/ceph-cli.js";
import type { Run } from "../../src/fence/program.js";
import { isSilent } from "../../src/fence/silence.js";
import { World } from "../replica/world.js";
import { until } from "../until.js";

const HOSTS = [1, 2, 3];
const mount = (nonce: number) => [`f1/41/1/10.0.0.1:0/${nonce}`];
const TOLD = ["mds fail 1", "osd down osd.1 --definitely-dead", "tell mon.2 quorum enter"];

/** Each of three hosts has a monitor, an OSD and an MDS with its number. The first is dead, and had the active MDS. */
async function setup({ markDown = true, rejects = /^$/, why = "Error EACCES: access denied" } = {}) {
  const ceph = {
    isDead: true,
    monitorHangs: false,
    status: "failed mds gid 1",
    active: 1,
    state: "up:active",
    sessions: [] as string[],
  };
  const [calls, blocklist, closed]: [string[], string[], string[]] = [[], [], []];
  const at = (i: number) => `10.0.0.${i}:6800/7`;
  const mds = (gid: number) => ({ gid, name: `${gid}`, state: ceph.state, addr: at(gid) });
  const respond = (words: string): unknown => {
    const { active } = ceph;
    if (words === "fsid") return { fsid: "f1" };
    if (words === "mon dump")
      return { mons: HOSTS.map((i) => ({ name: `${i}`, public_addrs: { addrvec: [{ addr: at(i) }] } })) };
    if (words === "osd dump") return { osds: HOSTS.map((osd) => ({ osd, up: 1, public_addr: at(osd) })) };
    if (words === "fs dump") {
      const mdsmap = { fs_name: "a", up: { mds_0: active }, info: { [`gid_${active}`]: mds(active) } };
      return { standbys: HOSTS.filter((i) => i !== active).map(mds), filesystems: [{ id: 1, mdsmap }] };
    }
    if (words.startsWith("tell mon") && ceph.monitorHangs) return new Promise(() => {});
    if (words.startsWith("tell mds")) {
      if (ceph.isDead && active === 1) return new Promise(() => {});
      const listed = words.endsWith("id=41") ? [] : ceph.sessions;
      return listed.map((address) => ({ state: "open", inst: `client.5 v1:${address}` }));
    }
    if (words.startsWith("mds fail 1")) ceph.active = 2;
    if (words.startsWith("osd blocklist add")) blocklist.push(words.split(" ")[3] ?? "");
    return blocklist.map((addr) => ({ addr, until: "2999-01-01" }));
  };
  const run: Run = async ([, ...args]) => {
    const words = args.filter((word) => !/^--.*=/.test(word)).join(" ");
    calls.push(words);
    if (rejects.test(words)) return { failure: "ended with exit code 1", stdout: "", stderr: why };
    return { failure: "", stdout: JSON.stringify(await respond(words)), stderr: ceph.status };
  };
  const world = new World();
  const fence = cephFence({ user: "u", markDown }, run, 10_000);
  fence.start?.({
    runtime: world.runtime(1),
    isSilent: async () => ceph.isDead,
    closeMonitorConnections: async (host) => closed.push(host),
  });
  await new Promise(setImmediate);
  /** Fences a mount of the first host, and returns what Ceph was told beside the blocklist. */
  const evict = async (nonce = 9) => {
    calls.length = 0;
    fence.evictionBegan?.(mount(nonce));
    assert.equal(await fence.evict(mount(nonce)), "client.41");
    return calls.filter((words) => /^(mds fail|osd down|tell mon)/.test(words)).sort();
  };
  return { ceph, world, fence, calls, blocklist, closed, evict };
}

describe("the fence for a Ceph on the nodes' hosts", function () {
  this.timeout(20_000);

  it("marks down the daemons of a silent host, once for each fence", async () => {
    const { evict, closed } = await setup();
    assert.deepEqual([await evict(), closed], [TOLD, ["10.0.0.1"]]);
    assert.deepEqual(await evict(), []);
  });

  it("does not wait for the monitor that it asks for an election", async () => {
    const { ceph, evict } = await setup();
    ceph.monitorHangs = true;
    assert.deepEqual(await evict(), TOLD);
  });

  it("asks the successor of an MDS only if it may have started before the entry in the blocklist", async () => {
    for (const [status, isAsked] of [
      ["failed mds gid 1", false],
      ["MDS named '1' does not exist", true],
    ] as const) {
      const { ceph, calls, evict } = await setup();
      ceph.status = status;
      await evict();
      assert.equal(calls.includes("tell mds.a:0 client ls id=41"), isAsked);
    }
  });

  it("leaves the daemons of a host that responds alone, until a repeated fence finds it silent", async () => {
    const { ceph, evict, closed } = await setup();
    ceph.isDead = false;
    assert.deepEqual([await evict(), closed], [[], []]);
    ceph.isDead = true;
    assert.deepEqual(await evict(), TOLD);
  });

  it("without markDown tells nothing, and asks the successor of a dead MDS", async () => {
    const { ceph, calls, evict, closed } = await setup({ markDown: false });
    const evicting = evict();
    await until("the dead MDS is asked", 10_000, () => calls.some((words) => words.startsWith("tell mds")));
    ceph.active = 2;
    assert.deepEqual([await evicting, closed], [[], []]);
  });

  it("marks a host down twice in ten minutes at most", async () => {
    const { world, evict } = await setup();
    assert.deepEqual([await evict(1), await evict(2), await evict(3)], [TOLD, TOLD, []]);
    await world.pass(600_000);
    assert.deepEqual(await evict(4), TOLD);
  });

  it("succeeds with a key that lacks the caps, and warns of it", async () => {
    const { ceph, fence, evict } = await setup({ rejects: /^(mds fail|osd down|tell mon)/ });
    Object.assign(ceph, { active: 2, sessions: ["10.0.0.2:0/5"] });
    assert.deepEqual(await evict(), TOLD);
    assert.match((await fence.check("f1/5/1/10.0.0.2:0/5")).join(), /ceph auth caps client\.u .*"osd down"/);
  });

  it("confirms the failure of an MDS that has a health warning", async () => {
    const { evict } = await setup({ rejects: /^mds fail 1$/, why: "Error EPERM: MDS_TRIM" });
    assert.ok((await evict()).includes("mds fail 1 --yes-i-really-mean-it"));
  });

  for (const isBack of [false, true])
    it(
      isBack
        ? "spares the other mounts of a host that is back"
        : "evicts the host's other mounts, but never its whole address",
      async () => {
        const { ceph, world, evict, blocklist } = await setup();
        await evict();
        const sessions = ["10.0.0.1:0/5", "10.0.0.1:0/0", "10.0.0.11:0/6"];
        Object.assign(ceph, { state: "up:reconnect", sessions, isDead: !isBack });
        await world.pass(5_000);
        assert.deepEqual(blocklist, ["10.0.0.1:0/9", ...(isBack ? [] : ["10.0.0.1:0/5"])]);
      },
    );

  it("reads Ceph's addresses", () => {
    assert.deepEqual(["v2:[fd00::1]:3300/0", "any:10.0.0.1:0/7", "-"].map(endpointOf), [
      { host: "fd00::1", port: 3300 },
      { host: "10.0.0.1", port: 0 },
      { host: "", port: 0 },
    ]);
  });

  it("takes a host for alive whether it accepts a connection or rejects it", async () => {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const endpoint = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
    assert.equal(await isSilent(endpoint), false);
    await once(server.close(), "close");
    assert.equal(await isSilent(endpoint), false);
  });
});
