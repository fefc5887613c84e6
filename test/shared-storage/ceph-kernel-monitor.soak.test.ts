import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ADDRESSES, NODE_NAMES } from "../lab/addresses.js";
import { cephStorage } from "../lab/ceph.js";
import { Guest, guestPrograms } from "../lab/guest/guest.js";
import type { Host } from "../lab/host.js";
import { joinNetwork } from "../lab/namespaces.js";
import { missingPrograms, STORAGE_PROGRAMS } from "../lab/needs.js";
import { Network } from "../lab/network.js";
import { WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";

/** The kernel leaves a monitor 30 s after its last response to a keepalive, and sends one every 10 s. */
const BY_ITSELF_MS_MIN = 20_000;
const POLL_MS = 200;

/** Under qemu, since the kernel of user-mode-linux cannot close sockets. */
describe("a kernel mount of CephFS whose monitor falls silent", function () {
  this.timeout(5 * WITHIN_MS);
  let network: Network | undefined;
  let hosts: Host[];
  let guest: Guest;
  const inGuest = (script: string) => guest.must(["bash", "-ec", script]);

  before(async function () {
    const why = missingPrograms({ ...guestPrograms("qemu"), ...STORAGE_PROGRAMS.ceph, nft: "nftables" });
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    const lab = (network = await Network.create());
    const addresses = NODE_NAMES.map((name) => ADDRESSES[name]);
    const ceph = cephStorage(lab, [], addresses);
    joinNetwork((await lab.add("client", ADDRESSES.client)).pid);
    hosts = await Promise.all(NODE_NAMES.map((name) => lab.add(name, ADDRESSES[name])));
    await ceph.start(...(hosts as [Host]));
    guest = await Guest.start(lab, { kernel: "qemu" });
    await inGuest(
      `mount -t ceph :/ /mnt -o name=n1; printf '%s:6789\\n' ${addresses.join(" ")} >/run/monitors`,
    );
  });
  after(() => network?.close());

  /** For how long a call that needs a monitor waits. */
  async function pauseMs(meanwhile: (monitor: Host) => Promise<void>): Promise<number> {
    const monitor = await until("the mount has a monitor", WITHIN_MS, async () => {
      await sleep(POLL_MS);
      const connections = await inGuest("ss -Htn state established dport = :6789");
      return hosts.find(({ address }) => connections.includes(`${address}:`));
    });
    const rule = `ip saddr ${guest.host.address} tcp dport 6789 drop`;
    await monitor.must([
      "nft",
      `table ip silent { chain in { type filter hook input priority 0; ${rule}; }; }`,
    ]);
    const beganMs = performance.now();
    await meanwhile(monitor);
    await inGuest("stat --file-system /mnt");
    const ms = Math.round(performance.now() - beganMs);
    await monitor.must(["nft", "delete table ip silent"]);
    console.log(`      ${ms} ms`);
    return ms;
  }

  it("waits for the kernel's timeout", async () =>
    assert.ok((await pauseMs(async () => {})) >= BY_ITSELF_MS_MIN));

  it("goes on once its connection is closed", async () => {
    const script = join(network?.checkout ?? "", "deploy", "close-monitor-connections.sh");
    // A connection that the kernel has given up earlier can still be closing, and counts too.
    const close = async ({ address }: Host) =>
      assert.match(await inGuest(`echo ${address} | sh ${script} /run/monitors`), /^closed [1-9]\n$/);
    for (let run = 0; run < 3; run++) assert.ok((await pauseMs(close)) < BY_ITSELF_MS_MIN / 2);
  });
});
