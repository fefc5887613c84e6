import assert from "node:assert/strict";
import { cephFence } from "../../src/fence/ceph.js";
import type { Run } from "../../src/fence/program.js";
import { ADDRESSES } from "../lab/addresses.js";
import { CEPH_FS, cephStorage } from "../lab/ceph.js";
import { MOUNT } from "../lab/deployment.js";
import { Guest, guestPrograms } from "../lab/guest/guest.js";
import type { Host } from "../lab/host.js";
import { missing } from "../lab/lab.js";
import { joinNetwork } from "../lab/namespaces.js";
import { Network } from "../lab/network.js";
import { buildDeb, DEB_PROGRAMS } from "../package/deb.js";
import { until } from "../until.js";
import { bash } from "./client.js";

const WITHIN_MS = 600_000;
const POLL_MS = 1_000;
/** The guest has one slow CPU, on which the program `ceph` takes many seconds to start. */
const SLOW_GUEST = `sed -i '/^  fence:/a\\    commandTimeoutMs: 200000' holdfast-cluster/cluster.yaml
  echo '  options: { leaseMs: 20000, leaseHeartbeatMs: 1000, tickMs: 100, readyTimeoutMs: 20000 }' >>holdfast-cluster/cluster.yaml`;
const FSTAB = {
  fuse: `none ${MOUNT} fuse.ceph ceph.id=n1,_netdev,nofail 0 0`,
  kernel: `:/ ${MOUNT} ceph name=n1,_netdev,nofail 0 0`,
};
/** Like Debian's ifupdown, it takes the link down at a shutdown, as soon as the order of the units allows. */
const NETWORK_UNIT = `[Unit]
Description=The uplink
DefaultDependencies=no
Wants=network.target
Before=network.target network-online.target shutdown.target
Conflicts=shutdown.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStop=ip link set uplink down
`;

describe("a host on CephFS under systemd", function () {
  this.timeout(2 * WITHIN_MS);
  let network: Network | undefined;
  let storage: Host;
  let guest: Guest;

  const sh = async (commands: string) =>
    (await guest.must(bash(commands), { cwd: "/root", timeoutMs: WITHIN_MS })).trim();
  const readyz = async () => (await fetch(`http://${guest.host.address}:7501/readyz?verbose`)).text();
  const says = (text: RegExp) =>
    until(String(text), WITHIN_MS, async () => text.test(await readyz()), POLL_MS);
  const pid = () => sh("systemctl show --value --property=MainPID holdfast");

  /** A client that repeats its request gets it through to the storage. */
  async function serves(content: string): Promise<void> {
    const put = `curl -sSf --cacert /etc/holdfast/tls/ca.crt -u anna:secret -X PUT -d ${content} https://${guest.host.address}/demo/file`;
    const stored = await until(
      "a PUT succeeds",
      WITHIN_MS,
      () => sh(`${put}; cat ${MOUNT}/demo/file`),
      3 * POLL_MS,
    );
    assert.equal(stored, content);
  }

  /** The guest's files end with it, so this stops and starts the units of a boot. */
  async function reboot(fstab: string, meanwhile = async () => {}): Promise<void> {
    await sh(`systemctl stop holdfast holdfast-companion holdfast-remount.socket remote-fs.target; umount ${MOUNT}
      echo '${fstab}' >/etc/fstab; systemctl daemon-reload`);
    await meanwhile();
    await sh("systemctl start sockets.target multi-user.target");
  }

  before(async function () {
    const why = missing(
      { storage: "ceph" },
      { ...guestPrograms("uml"), systemctl: "systemd", ...DEB_PROGRAMS },
    );
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    network = await Network.create();
    const ceph = cephStorage(network);
    storage = await network.add("storage", ADDRESSES.storage);
    const [deb] = await Promise.all([buildDeb(network.directory), ceph.start(storage)]);
    joinNetwork(storage.pid);
    guest = await Guest.start(network, { kernel: "uml", systemd: true, memoryMb: 2048 });
    await until("systemd has booted", WITHIN_MS, () => sh("sleep 1; systemctl is-active multi-user.target"));
    await sh(`rm -f /var/lib/man-db/auto-update; dpkg --install ${deb}; modprobe fuse || true
      mkdir -p ${MOUNT}; echo '${FSTAB.fuse}' >/etc/fstab; systemctl daemon-reload; systemctl start srv-holdfast.mount
      holdfast init --host n1=${guest.host.address} --storage ceph --share demo
      ${SLOW_GUEST}; holdfast init --refresh
      holdfast install holdfast-cluster/n1
      echo secret | holdfast --timeout 100s users passwd anna`);
    await serves("first");
  });
  afterEach(async function () {
    if (this.currentTest?.state === "failed")
      console.log(await sh("journalctl --no-pager -n 40; tail -n 20 /var/lib/holdfast/log"));
  });
  after(() => network?.close());

  it("serves after it has booted before its storage", async () => {
    await reboot(FSTAB.fuse, async () => void (await storage.must(["ceph", "fs", "fail", CEPH_FS])));
    await says(/its storage is not mounted; .* cannot be mounted/);
    await storage.must(["ceph", "fs", "set", CEPH_FS, "joinable", "true"]);
    await serves("late");
  });

  it("serves after ceph-fuse has crashed", async () => {
    const before = await pid();
    await sh("kill -KILL $(pidof ceph-fuse)");
    await serves("crashed");
    assert.equal(await pid(), before);
  });

  it("serves after a fence of the kernel's client with a write in flight, and keeps its process", async () => {
    await reboot(FSTAB.kernel);
    await serves("kernel");
    const before = await pid();
    const { clients } = JSON.parse(await sh("cat /var/lib/holdfast/storage-clients.json")) as {
      clients: { identity: string }[];
    };
    const run: Run = async (command) => {
      const { code, stdout, stderr } = await storage.run(command);
      return { failure: code === 0 ? "" : `exit code ${code}`, stdout, stderr };
    };
    storage.signal(/^ceph-osd/, "SIGSTOP");
    await says(/its storage hangs/);
    const served = serves("fenced");
    await cephFence({ user: "admin" }, run, WITHIN_MS).evict(clients.map(({ identity }) => identity));
    storage.signal(/^ceph-osd/, "SIGCONT");
    await served;
    assert.deepEqual([await pid(), await sh(`findmnt -no FSTYPE ${MOUNT}`)], [before, "ceph"]);
  });

  it("leaves no session at the MDS when it is powered off", async () => {
    await reboot(FSTAB.fuse);
    await serves("last");
    await sh(`printf '${NETWORK_UNIT}' >/etc/systemd/system/uplink.service; systemctl start uplink`);
    const sessions = async () =>
      (JSON.parse(await storage.must(["ceph", "tell", `mds.${CEPH_FS}:0`, "client", "ls"])) as unknown[])
        .length;
    assert.equal(await sessions(), 1);
    // The guest may end before it responds.
    await guest.run(["systemctl", "poweroff", "--no-block"]).catch(() => undefined);
    const isOff = () => /Power down|System halted|Powering off/.test(guest.console());
    await until("the guest is off", WITHIN_MS, isOff, POLL_MS);
    assert.match(guest.console(2_000), /Stopped .*The uplink/);
    assert.equal(await sessions(), 0, guest.console(200));
  });
});
