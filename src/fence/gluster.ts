import { SharedRuns } from "../runtime/shared-runs.js";
import { setTimeout as sleep } from "node:timers/promises";
import { glusterLayout, healWarning } from "./gluster-layout.js";
import { clientsIn, spare, type Volume, volumeIn } from "./gluster-output.js";
import { type Glusterd, localGlusterd } from "./glusterd.js";
import type { Run } from "./program.js";
import { type StorageFence, tool, Unfenceable } from "./storage-fence.js";

interface Settings {
  readonly volume: string;
  readonly command: readonly string[];
}

const RETRY_MS = 100;
/** glusterd runs one command on a volume at a time, and rejects the others. One also fails when a peer is dropped under it. */
const BUSY = /another transaction|(locking|staging|commit) failed/i;
/** In place of an empty list: a brick that was started with the option keeps it after a `reset`. Reserved by RFC 5737. */
const NO_HOST = "192.0.2.0";
const OFF = /^(off|disable|false|no|0)$/i;

/** With another command, the glusterd that it reaches may be on any host. */
export const usesLocalGlusterd = ({ command }: Settings): boolean =>
  command.length === 1 && /(^|\/)gluster$/.test(command.join());

/**
 * Evicts a host from a GlusterFS volume by its address in `auth.reject`: the bricks drop its connections, and with them its
 * locks. `ownAddress` is this host's, as the bricks see it.
 */
export function glusterFence(
  settings: Settings,
  ownAddress: string,
  run: Run,
  timeoutMs: number,
  glusterd: Glusterd | null = usesLocalGlusterd(settings) ? localGlusterd() : null,
): StorageFence {
  const { volume, command } = settings;
  const gluster = tool(
    run,
    [...command, "--mode=script", "--log-file=/dev/null"],
    timeoutMs,
    "the node's user needs a glusterd that runs, and access to its socket, as in docs/operating/glusterfs.md",
  );
  /** Takes no lock, and asks no peer. */
  const info = async () => volumeIn(await gluster("volume", "info", volume));
  const transaction = async (verb: string, ...words: string[]): Promise<string> => {
    for (const untilMs = performance.now() + timeoutMs; ; await sleep(RETRY_MS)) {
      try {
        return await gluster("volume", verb, volume, ...words);
      } catch (error) {
        if (!BUSY.test((error as Error).message) || performance.now() > untilMs) throw error;
      }
    }
  };
  const clients = async () => clientsIn(await transaction("status", "clients"));
  let turn: Promise<unknown> = Promise.resolve();
  /** The option is one list for the volume, with the operator's own entries in it: one change at a time. */
  const changeRejected = (change: (list: string[]) => string[]): Promise<Volume> => {
    const done = turn.then(async () => {
      const [present] = await Promise.all([info(), glusterd?.untilPeersRespond(gluster)]);
      const before = rejectedBy(present);
      const after = change(before);
      if (after.join() === before.join()) return present;
      await transaction("set", "auth.reject", after.join() || NO_HOST);
      return present;
    });
    turn = done.catch(() => undefined);
    return done;
  };
  const isSeen = async () => {
    await glusterd?.untilPeersRespond(gluster);
    return [...(await clients()).values()].some((addresses) => addresses.has(ownAddress));
  };
  let seen = false;
  /** All shares of a mount ask at once. */
  const lookups = new SharedRuns();
  return {
    kind: "gluster",
    async identify(path, mount) {
      if (mount?.type !== "fuse.glusterfs" || !new RegExp(`:/?${volume}(\\.tcp)?(/|$)`).test(mount.source))
        throw new Unfenceable(
          `${path} is on ${mount?.source ?? "no mount"}, not on GlusterFS volume ${volume}`,
        );
      // To reject an address that the mount does not use would succeed, and stop nothing.
      await lookups.run("", async () => {
        seen ||= await isSeen().catch((error: Error) => Promise.reject(new Unfenceable(error.message)));
      });
      if (seen) return ownAddress;
      throw new Unfenceable(
        `no brick of ${volume} has a client at ${ownAddress}; set fence.gluster.address to this host's address on the storage network`,
      );
    },
    async check() {
      requireDynamicAuth(volume, await info());
      const warning = await glusterd?.warning();
      return warning ? [warning] : [];
    },
    async layout(_identity, hosts, mayLock) {
      const layout = await glusterLayout(volume, await info(), [...hosts, ownAddress]);
      if (layout === null || !mayLock) return layout;
      await glusterd?.untilPeersRespond(gluster);
      const heals = await transaction("heal", "statistics", "heal-count").then(
        (output) => healWarning(volume, output),
        (error: Error) => [`files may wait for a heal: ${error.message}`],
      );
      return { ...layout, warnings: [...layout.warnings, ...heals] };
    },
    async evict(addresses) {
      const present = await changeRejected((list) => [...new Set([...list, ...addresses])]);
      requireDynamicAuth(volume, present);
      // The bricks fetch the new setting after the command has returned.
      for (const untilMs = performance.now() + timeoutMs; ; await sleep(RETRY_MS)) {
        const why = unconfirmed(present, await clients(), addresses);
        if (why === "") return `${addresses.join(", ")} from volume ${volume}`;
        if (performance.now() > untilMs) throw new Error(why);
      }
    },
    async readmit(addresses) {
      await changeRejected((list) => list.filter((entry) => !addresses.includes(entry)));
    },
  };
}

function rejectedBy({ options }: Volume): string[] {
  const entries = (options.get("auth.reject") ?? "").split(",");
  return entries.map((entry) => entry.trim()).filter((entry) => entry !== "" && entry !== NO_HOST);
}

function requireDynamicAuth(name: string, { options }: Volume): void {
  if (OFF.test(options.get("server.dynamic-auth") ?? ""))
    throw new Error(`bricks would keep a rejected host: gluster volume set ${name} server.dynamic-auth on`);
}

/** Why these addresses might still write; empty if they cannot. A silent brick may not have the new setting. */
function unconfirmed(
  volume: Volume,
  clients: Map<string, Set<string>>,
  addresses: readonly string[],
): string {
  for (const [brick, connected] of clients) {
    const left = addresses.find((address) => connected.has(address));
    if (left !== undefined) return `brick ${brick} still has a client at ${left}`;
  }
  for (const set of volume.sets) {
    const silent = set.filter((brick) => !clients.has(brick));
    if (silent.length > spare(volume, set))
      return `too few bricks confirm it, as ${silent.join(", ")} did not respond; see gluster volume status`;
  }
  return "";
}
