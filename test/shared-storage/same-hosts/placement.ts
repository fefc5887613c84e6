/** Moves the roles of Holdfast and of Ceph between the three hosts, and waits for a storage to be whole again. */
import { setTimeout as sleep } from "node:timers/promises";
import { must } from "../../lab/bare-hosts.js";
import { CEPH_FS } from "../../lab/ceph.js";
import type { Deployment } from "../../lab/deployment.js";
import type { Host } from "../../lab/host.js";
import { WITHIN_MS } from "../../lab/processes.js";
import { until } from "../../until.js";

const POLL_MS = 500;

/** For checks that start a program of the storage, which is expensive. */
const poll = (what: string, check: () => Promise<boolean>) =>
  until(what, 2 * WITHIN_MS, async () => (await check()) || sleep(POLL_MS, false));

export async function moveVirtualIpTo(site: Deployment, host: Host): Promise<void> {
  if ((await site.virtualIpOwner()) === host) return;
  const others = site.hosts.filter((each) => each !== host);
  for (const other of others) await must(other, "systemctl stop keepalived; : >/var/log/keepalived.log");
  await site.virtualIpOwner();
  for (const other of others) await must(other, "systemctl start keepalived");
  for (const other of others)
    await until(`keepalived runs on ${other.name}`, WITHIN_MS, () =>
      must(other, "grep 'ready.* succeeded' /var/log/keepalived.log"),
    );
}

/** The monitors give the rank to the MDS that asks for this file system. */
export async function moveMdsTo(
  { operator, hosts }: Pick<Deployment, "operator" | "hosts">,
  host: Host,
): Promise<void> {
  const id = "abc"[hosts.indexOf(host)];
  await must(operator, `ceph config set mds.${id} mds_join_fs ${CEPH_FS}`);
  await poll(`mds.${id} is active`, async () =>
    (await must(operator, "ceph mds stat")).includes(`=${id}=up:active} 2 up:standby`),
  );
  await must(operator, `ceph config rm mds.${id} mds_join_fs`);
}

/** Makes a host's ceph-fuse reconnect while only the monitor on `monitor` can be reached. */
export async function moveMonitorSession(host: Host, monitor: Host): Promise<void> {
  const connections = "ss -Htnp state established dport = :3300 | awk '/ceph-fuse/ { print $3, $4 }'";
  await must(
    host,
    `nft 'table ip placement { chain out { type filter hook output priority 0; ip daddr != ${monitor.address} tcp dport { 3300, 6789 } tcp flags syn drop; }; }'
    ${connections} | while read own peer; do ss -K src $own dst $peer; done`,
  );
  await poll("the session has moved", async () =>
    (await must(host, connections)).includes(` ${monitor.address}:`),
  );
  await must(host, "nft delete table ip placement");
}

/** What changes when an election is called, an OSD is marked down, or an MDS fails. */
export async function cephEpochs({ operator }: Deployment): Promise<string[]> {
  const maps = await must(
    operator,
    "ceph quorum_status -f json; ceph osd dump -f json; ceph fs dump -f json",
  );
  return maps.match(/"(election_epoch|down_at|gid)":\d+/g) ?? [];
}

/** Until the storage would survive the next death. */
export async function untilStorageIsWhole({ operator, hosts, options }: Deployment): Promise<void> {
  const shows = (host: Host, command: string, pattern: RegExp) =>
    poll(`${command} shows ${pattern}`, async () => pattern.test(await must(host, command)));
  if (options.storage === "gluster")
    return void (await shows(
      hosts[0] as Host,
      "gluster volume heal shares || true; gluster volume heal shares info",
      /(entries: 0\n[^]*){3}/,
    ));
  await shows(operator, "ceph status", /quorum a,b,c[^]* 3 up/);
  await shows(operator, "ceph mds stat", /up:active\} (2 up:standby|1 up:standby-replay 1 up:standby)/);
  // Without a manager, only the OSDs know the state of their placement groups.
  for (const group of ["1", "2"].flatMap((pool) => [0, 1, 2, 3].map((seed) => `${pool}.${seed}`)))
    await shows(operator, `ceph pg ${group} query`, /^ {4}"state": "active\+clean/m);
}
