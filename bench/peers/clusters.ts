import { readFileSync } from "node:fs";
import { VIRTUAL_IP } from "../../test/lab/addresses.js";
import type { Lab } from "../../test/lab/lab.js";
import type { LabNode } from "../../test/lab/node.js";
import { holdfastAt } from "../files/in-lab.js";
import { FILE_CREATE, type SmbPlace, WindowsClient } from "../files/windows-client.js";
import { DATA } from "../files/windows.js";
import { Ctdb, type CtdbShare } from "./ctdb.js";
import { newerSamba } from "./newer-samba.js";
import { onStorage } from "./storage.js";
import { bounded, poll } from "./waiting.js";

/** A share that all three hosts serve. */
export interface ClusterShare {
  readonly kind: CtdbShare | "CA on" | "CA off";
  /** The head of its column. */
  readonly name: string;
  /** Below the mount point. */
  readonly directory: string;
  at(node: LabNode): SmbPlace;
  /** At the address that leaves this host when it fails. */
  movingAt(node: LabNode): Promise<SmbPlace>;
}

/** Beyond all data, so that a lock there keeps no write out. */
export const LOCKED_BYTE = 2 ** 30;

export const HOLDFAST_SHARES = [holdfastShare("CA on", "demo"), holdfastShare("CA off", "office")];

function holdfastShare(kind: ClusterShare["kind"], share: string): ClusterShare {
  return {
    kind,
    name: `Holdfast, ${kind}`,
    directory: share,
    at: (node) => holdfastAt(node.address, share),
    movingAt: async () => ({ ...holdfastAt(VIRTUAL_IP, share), isMoving: true }),
  };
}

export function sharesOf(cluster: Ctdb): ClusterShare[] {
  return cluster.shares.map((kind) => ({
    kind,
    name: `CTDB ${cluster.version}, ${kind}`,
    directory: cluster.directoryOf(kind),
    at: (node) => cluster.placeAt(node.address, kind),
    movingAt: async (node) => ({
      ...cluster.placeAt(await cluster.publicAddressAt(node), kind),
      isMoving: true,
    }),
  }));
}

/** Starts the machine's Samba and, if it can be had, the newer one. The first host leads them. */
export async function startCtdbClusters(lab: Lab): Promise<Ctdb[]> {
  const newer = await newerSamba();
  const clusters = [new Ctdb(lab, "/", 0, ["durable"])];
  if (newer !== null) clusters.push(new Ctdb(lab, newer, 1, ["libcephfs", "persistent"]));
  await Promise.all(clusters.map((cluster) => cluster.start(lab.nodes[0])));
  for (const share of [...clusters.flatMap(sharesOf), ...HOLDFAST_SHARES])
    await bounded(`${share.name} serves`, checkCluster(lab, share));
  return clusters;
}

/** Makes the first host Holdfast's leader too. */
export async function leadFromFirstHost(lab: Lab): Promise<void> {
  const [first] = lab.nodes;
  await poll(`${first.name} leads`, async () => {
    if ((await lab.leader()) === first) return true;
    await lab.cli("leader", "move", "--to", first.name);
    return false;
  });
}

/** Kills the node that has the virtual IP, and starts it again when `meanwhile` is over. */
export async function throughKill<T>(lab: Lab, meanwhile: (killedMs: number) => Promise<T>): Promise<T> {
  const owner = await poll("a host has the virtual IP", () => lab.virtualIpOwner());
  const killedMs = performance.now();
  await owner.kill();
  const result = await meanwhile(killedMs);
  owner.start();
  await lab.untilReady();
  return result;
}

/** Whether a further open of the file gets the lock. It gives it back. */
export async function getsLock(client: WindowsClient, name: string): Promise<boolean> {
  const file = await client.openPlain(name);
  try {
    return await client.tryLock(file, LOCKED_BYTE);
  } finally {
    await client.close(file);
  }
}

/** Three servers that know nothing of each other would be fast too. */
async function checkCluster(lab: Lab, share: ClusterShare): Promise<void> {
  const fail = (why: string) => new Error(`${share.name}: ${why}`);
  const connect = (node: LabNode) =>
    WindowsClient.connect(share.at(node)).catch((error: Error) => Promise.reject(fail(error.message)));
  const [first, ...others] = lab.nodes;
  const holder = await connect(first);
  const rivals = await Promise.all(others.map(connect));
  if (holder.isPersistent !== (share.kind === "persistent" || share.kind === "CA on"))
    throw fail("the share offers the wrong kind of handle");
  const file = await holder.open("check", { disposition: FILE_CREATE });
  await holder.write(file, DATA);
  if (!(await holder.tryLock(file, LOCKED_BYTE))) throw fail("a free lock is refused");
  for (const rival of rivals) if (await getsLock(rival, file.name)) throw fail("two nodes grant one lock");
  await holder.close(file);
  for (const rival of rivals) if (!(await getsLock(rival, file.name))) throw fail("a lock outlasts its file");
  if (!readFileSync(onStorage(lab, share.directory, file.name)).equals(DATA))
    throw fail("the bytes are not on the storage");
  for (const client of [holder, ...rivals]) client.end();
}
