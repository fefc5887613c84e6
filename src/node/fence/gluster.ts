import { setTimeout as sleep } from "node:timers/promises";
import type { NodeConfig } from "../config.js";
import type { Run } from "./program.js";
import { type StorageFence, tool, Unfenceable } from "./storage-fence.js";

type Settings = NonNullable<NodeConfig["fence"]["gluster"]>;

const RETRY_MS = 100;
/** glusterd runs one command on a volume at a time, and rejects the others. */
const BUSY = /another transaction|locking failed/i;

/**
 * Evicts a host from a GlusterFS volume by its address in `auth.reject`: the bricks drop its connections, and with them its
 * locks. `ownAddress` is this host's, as the bricks see it.
 */
export function glusterFence(
  settings: Settings,
  ownAddress: string,
  run: Run,
  timeoutMs: number,
): StorageFence {
  const { volume, command } = settings;
  const gluster = tool(
    run,
    [...command, "--mode=script", "--log-file=/dev/null"],
    timeoutMs,
    "the node's user needs access to glusterd's socket, as in docs/fencing.md",
  );
  const onVolume = async (verb: string, ...words: string[]): Promise<string> => {
    for (const untilMs = performance.now() + timeoutMs; ; await sleep(RETRY_MS)) {
      try {
        return await gluster("volume", verb, volume, ...words);
      } catch (error) {
        if (!BUSY.test((error as Error).message) || performance.now() > untilMs) throw error;
      }
    }
  };
  const connected = async () => clientsIn(await onVolume("status", "clients"));
  let turn: Promise<unknown> = Promise.resolve();
  /** The option is one list for the volume, with the operator's own entries in it: one change at a time. */
  const changeRejected = (change: (list: string[]) => string[]): Promise<void> => {
    const done = turn.then(async () => {
      const before = rejectedIn(await onVolume("get", "auth.reject"));
      const after = change(before);
      if (after.join() === before.join()) return;
      if (after.length === 0) await onVolume("reset", "auth.reject");
      else await onVolume("set", "auth.reject", after.join());
    });
    turn = done.catch(() => undefined);
    return done;
  };
  let seen = false;
  return {
    kind: "gluster",
    async identify(path, mount) {
      if (mount?.type !== "fuse.glusterfs" || !new RegExp(`:/?${volume}(\\.tcp)?(/|$)`).test(mount.source))
        throw new Unfenceable(
          `${path} is on ${mount?.source ?? "no mount"}, not on GlusterFS volume ${volume}`,
        );
      // To reject an address that the mount does not use would succeed, and stop nothing.
      seen ||= await connected().then(
        (clients) => clients.has(ownAddress),
        (error: Error) => Promise.reject(new Unfenceable(error.message)),
      );
      if (seen) return ownAddress;
      throw new Unfenceable(
        `no brick of ${volume} has a client at ${ownAddress}; set fence.gluster.address to this host's address on the storage network`,
      );
    },
    async check() {
      if (
        !/^server\.dynamic-auth\s+(on|enable|true|yes|1)\b/m.test(
          await onVolume("get", "server.dynamic-auth"),
        )
      )
        throw new Error(
          `bricks would keep a rejected host: gluster volume set ${volume} server.dynamic-auth on`,
        );
    },
    async evict(addresses) {
      await changeRejected((list) => [...new Set([...list, ...addresses])]);
      // The bricks fetch the new setting after the command has returned.
      for (const untilMs = performance.now() + timeoutMs; ; await sleep(RETRY_MS)) {
        const clients = await connected();
        const left = addresses.filter((address) => clients.has(address));
        if (left.length === 0) return `${addresses.join(", ")} from volume ${volume}`;
        if (performance.now() > untilMs)
          throw new Error(`bricks of ${volume} still have a client at ${left.join(", ")}`);
      }
    },
    readmit: (addresses) => changeRejected((list) => list.filter((entry) => !addresses.includes(entry))),
  };
}

/** The entries in the output of `volume get VOLUME auth.reject`. */
export function rejectedIn(output: string): string[] {
  const value = /^auth\.reject[ \t]+(.*)$/m.exec(output)?.[1];
  if (value === undefined) throw notUnderstood(output);
  const entries = value.replace("(DEFAULT)", "").split(",");
  return entries.map((entry) => entry.trim()).filter((entry) => entry !== "" && entry !== "(null)");
}

/** The addresses in the output of `volume status VOLUME clients`. */
export function clientsIn(output: string): Set<string> {
  // Nothing at all would pass for "the host is gone".
  if (!/^Clients connected : \d+/m.test(output)) throw notUnderstood(output);
  const rows = output.matchAll(/^(\S+):\d+[ \t]+\d+[ \t]+\d+/gm);
  return new Set([...rows].map(([, address = ""]) => address.replace(/^::ffff:(?=\d+\.)/, "")));
}

function notUnderstood(output: string): Error {
  return new Error(`unexpected output from gluster: ${JSON.stringify(output.slice(0, 80))}`);
}
