/** A killed node and a dead host, in a cluster that was set up by the manual. */
import assert from "node:assert/strict";
import { PORTS } from "../lab/addresses.js";
import { must } from "../lab/bare-hosts.js";
import { type Deployment, MOUNT } from "../lab/deployment.js";
import type { Host } from "../lab/host.js";
import { WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";
import { allWrite, assertStands, davClient, libraryClient, smbClient, Writer } from "./writers.js";

export const KINDS = ["library", "SMB", "WebDAV"] as const;
export const NODE = /holdfast\.js node /;
export const MOUNT_PROCESS = new RegExp(`^\\S*(ceph-fuse|glusterfs) .*${MOUNT}`);

interface Failover {
  readonly id: string;
  readonly from: string;
  readonly reason: string;
  readonly pauseMs: number;
  readonly measured: number;
}

/** What one failure cost: the longest wait of each kind of client, and the failover's record. */
export interface Pause {
  readonly clientsMs: readonly number[];
  readonly record: Failover;
}

/** A client of each kind writes at the host with the virtual IP, which is about to fail. */
interface Scene {
  readonly victim: Host;
  readonly other: Host;
  readonly writers: readonly Writer[];
  readonly lastFailover: number;
}

export const grpcOf = ({ address }: Host) => `${address}:${PORTS.grpc}`;
let files = 0;

export async function sceneOf(site: Deployment, victimLeads: boolean): Promise<Scene> {
  await site.untilHealthy();
  const victim = await site.virtualIpOwner();
  const other = site.hosts.find((host) => host !== victim) as Host;
  await site.moveLeaderTo(victimLeads ? victim : other);
  const lastFailover = Math.max(0, ...(await failoversAfter(site, 0)).map(({ id }) => Number(id)));
  const name = `file-${++files}`;
  const clients = [
    await libraryClient(`${name}-library`, grpcOf(victim), site.tls),
    await smbClient(`${name}-smb`),
    davClient(`${name}-dav`, String(site.tls.ca)),
  ];
  const writers = clients.map((client) => new Writer(client));
  await allWrite(writers);
  await allWrite(writers);
  for (const writer of writers) writer.longestMs = 0;
  return { victim, other, writers, lastFailover };
}

/** The host dies with writes in its kernel. Clients go on, and overwrite their files. It wakes up after `meanwhile`, and comes back. */
export async function hostDies(site: Deployment, scene: Scene, meanwhile = async () => {}): Promise<Pause> {
  const { victim, writers } = scene;
  victim.signal(MOUNT_PROCESS, "SIGSTOP");
  await until("writes wait", WITHIN_MS, () => writers.every(({ waitingMs }) => waitingMs > 40));
  victim.freeze();
  await victim.cable("down");
  await untilServed(writers);
  const askedMs = performance.now();
  const pause = await pauseOf(site, scene);
  assert.ok(performance.now() - askedMs < 30_000, "the CLI exits while a host is dead");
  await Promise.all(writers.map((writer) => writer.overwrite()));
  await meanwhile();
  await victim.cable("up");
  victim.thaw();
  await site.untilHealthy();
  await assertStands(writers, grpcOf(victim), "a late write has landed", site.tls);
  assert.deepEqual(await close(site, scene), [victim.name]);
  return pause;
}

export async function processIsKilled(site: Deployment, scene: Scene): Promise<Pause> {
  scene.victim.signal(NODE, "SIGKILL");
  await untilServed(scene.writers);
  await must(scene.victim, "systemctl start holdfast");
  const pause = await pauseOf(site, scene);
  assert.deepEqual(await close(site, scene), []);
  return pause;
}

async function untilServed(writers: readonly Writer[]): Promise<void> {
  await allWrite(writers);
  await Promise.all(writers.map((writer) => writer.stop()));
}

async function pauseOf(site: Deployment, { victim, other, writers, lastFailover }: Scene): Promise<Pause> {
  const record = await until("the failover's record has a session's return", WITHIN_MS, async () =>
    (await failoversAfter(site, lastFailover)).find(
      ({ from, measured }) => from === victim.name && measured >= 1,
    ),
  );
  await assertStands(writers, grpcOf(other), "an acknowledged write is lost", site.tls);
  const clientsMs = writers.map(({ longestMs }) => Math.round(longestMs));
  if (process.env["VERBOSE"]) console.log(`      ${clientsMs.join(" ")} ${JSON.stringify(record)}`);
  return { clientsMs, record };
}

/** Closes the clients, and returns the nodes that were evicted meanwhile. */
async function close(site: Deployment, { writers, lastFailover }: Scene): Promise<string[]> {
  await Promise.all(writers.map(({ client }) => client.close()));
  const failovers = await failoversAfter(site, lastFailover);
  return failovers.filter(({ reason }) => reason.startsWith("evicted")).map(({ from }) => from);
}

async function failoversAfter(site: Deployment, id: number): Promise<Failover[]> {
  const all = await site.items<Failover>("failovers");
  return all.filter((one) => Number(one.id) > id).sort((a, b) => Number(a.id) - Number(b.id));
}
