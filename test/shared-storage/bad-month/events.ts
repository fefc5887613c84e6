/** What happens to a site in a bad month. An event ends when its cause has gone, and repairs nothing. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { CLIENT_VIRTUAL_IPS } from "../../lab/addresses.js";
import { must, shell } from "../../lab/bare-hosts.js";
import { CEPH_FS, startCephDaemons } from "../../lab/ceph.js";
import { type Deployment, MOUNT } from "../../lab/deployment.js";
import type { Host } from "../../lab/host.js";
import { NODE } from "../failures.js";
import { type Month, SECOND_MOUNT, UNUSED_SHARE } from "./month.js";

export type Event = (site: Deployment, host: Host, prng: Prng, month: Month) => Promise<void>;

/** The least that Ceph accepts. Its default of 300 s would outlast the clients' promised timeouts. */
const AUTOCLOSE_S = 30;
const STORAGE_LATE_MS = 10_000;
/** Longer than a lease and the eviction of a silent host. */
const STOPPED_MS = 5_000;
/** The nodes check an unused share rarely. */
const VANISHED_MS = 10_000;
/** All but the processes that keep the host's namespaces. */
const PROGRAMS = /^(?!sleep infinity)/;

const onAll = (hosts: readonly Host[], act: (host: Host) => Promise<unknown>) => Promise.all(hosts.map(act));

/** A virtual machine that is paused: no packet passes, but its links stay up. */
export async function pause(host: Host, forMs: number): Promise<void> {
  host.freeze();
  await host.cut();
  await sleep(forMs);
  await host.mend();
  host.thaw();
}

/** The host keeps its files. It loses its processes, mount, connections and virtual IPs, and tells no peer. */
async function powerOff(host: Host): Promise<void> {
  host.freeze();
  await host.cable("down");
  host.signal(PROGRAMS, "SIGKILL");
  host.thaw();
  await shell(
    host,
    `set +e; umount -lc ${MOUNT}; rm /run/*.pid /run/systemd/system/*.pid
    for address in ${CLIENT_VIRTUAL_IPS.join(" ")}; do ip address del $address/24 dev eth1; done
    sleep 1; ss --kill --tcp --all
    cat /proc/sys/kernel/random/uuid >/run/boot-id; mount --bind /run/boot-id /proc/sys/kernel/random/boot_id`,
  );
}

/** As systemd does it: the mount is tried once, and with `nofail` no unit waits for it. */
async function boot(host: Host): Promise<void> {
  await host.cable("up");
  await must(
    host,
    `systemctl start srv-holdfast.mount srv-holdfast-archive.mount >/dev/null 2>&1 &
    systemctl start $(basename --suffix=.enabled /run/systemd/system/*.enabled)`,
  );
}

/** The node stops first, and the host is switched off later with its storage still mounted. */
export async function shutDown(site: Deployment, host: Host, month: Month): Promise<void> {
  const blocklist = async () =>
    site.options.storage === "ceph"
      ? (await must(site.operator, "ceph osd blocklist ls")).split("\n").sort()
      : [];
  const before = await blocklist();
  await must(host, "systemctl stop holdfast keepalived holdfast-companion");
  await sleep(STOPPED_MS);
  const added = (await blocklist()).filter((entry) => !before.includes(entry));
  assert.deepEqual(added, [], "a host that lives has lost a mount");
  // An orderly shutdown stops Ceph's daemons, which tell the others.
  if (site.options.isColocated) await stopCephDaemons(host);
  await powerOff(host);
  await month.assertServes(host);
  await boot(host);
  if (site.options.isColocated) startCephDaemons(host, site.hosts.indexOf(host));
}

async function stopCephDaemons(host: Host): Promise<void> {
  for (const daemon of ["mds", "osd", "mon"]) {
    host.signal(new RegExp(`^ceph-${daemon} `), "SIGTERM");
    await sleep(1_000);
  }
}

async function switchIsOff({ hosts }: Deployment, forMs: number): Promise<void> {
  await onAll(hosts, (host) => host.cable("down"));
  await sleep(forMs);
  // Its ports come up one after the other.
  for (const host of hosts) await sleep(2_000).then(() => host.cable("up"));
}

const loses =
  (network: "hosts" | "clients"): Event =>
  async (_site, host, prng) => {
    await host.cut(network);
    await sleep(prng.between(5_000, 15_000));
    await host.mend(network);
  };

const crashes =
  (point: string): Event =>
  async (_site, host) =>
    host.signal(new RegExp(`^\\S*(ceph-fuse|glusterfs) .*${point}( |$)`), "SIGKILL");

export const EVENTS = {
  pause: (_site, host, prng) => pause(host, prng.between(1_000, prng.pick([3_000, 30_000]))),
  async kill(_site, host) {
    host.signal(NODE, "SIGKILL");
    // The unit's Restart and RestartSec, which the lab's systemctl lacks.
    await must(host, "sleep 1; systemctl start holdfast");
  },
  async reset(site, host, prng) {
    await powerOff(host);
    await sleep(prng.below(10_000));
    await boot(host);
    if (site.options.isColocated) startCephDaemons(host, site.hosts.indexOf(host));
  },
  async "power loss"({ hosts, servers, options }) {
    const elsewhere = options.isColocated ? [] : servers;
    for (const host of [...hosts, ...elsewhere]) host.freeze();
    await onAll(elsewhere, (server) => server.cable("down"));
    await onAll(hosts, powerOff);
    await onAll(hosts, boot);
    await sleep(STORAGE_LATE_MS);
    await onAll(elsewhere, (server) => server.cable("up").then(() => server.thaw()));
    if (options.isColocated) hosts.forEach(startCephDaemons);
  },
  "switch reboot": (site) => switchIsOff(site, 14_000),
  async "long outage"(site) {
    const closeSessionsAfter = async (timeoutS: number, autocloseS: number) => {
      if (site.options.storage !== "ceph" || site.options.isColocated) return;
      const set = `ceph fs set ${CEPH_FS}`;
      await must(site.operator, `${set} session_timeout ${timeoutS}; ${set} session_autoclose ${autocloseS}`);
    };
    await closeSessionsAfter(AUTOCLOSE_S, AUTOCLOSE_S);
    // Also longer than GlusterFS's ping timeout of 42 s.
    await switchIsOff(site, 44_000);
    await closeSessionsAfter(60, 300);
  },
  "crashed mount": crashes(MOUNT),
  "crashed second mount": crashes(SECOND_MOUNT),
  shutdown: (site, host, _prng, month) => shutDown(site, host, month),
  async "vanished share"(_site, host, _prng, month) {
    await must(host, `mv ${UNUSED_SHARE} ${UNUSED_SHARE}.archived`);
    await sleep(VANISHED_MS);
    await month.assertServes();
    await must(host, `mv ${UNUSED_SHARE}.archived ${UNUSED_SHARE}`);
  },
  async "full disk"(site, host, prng, month) {
    if (prng.pick([true, false])) await site.moveLeaderTo(host);
    // The hosts' /var/lib is in memory, so it shrinks first.
    await must(
      host,
      `mount -o remount,size=$(($(df --output=used -k /var/lib | tail -n 1) + 100000))k /var/lib
      ! cat /dev/zero >/var/lib/filler`,
    );
    await sleep(prng.between(5_000, 15_000));
    await month.assertServes(host);
    await must(host, "rm /var/lib/filler; mount -o remount,size=50% /var/lib");
  },
  "loss of the hosts' network": loses("hosts"),
  "loss of the clients' network": loses("clients"),
} satisfies Record<string, Event>;
