import { z } from "zod";
import { callLater } from "../../vfs/system-call.js";
import type { NodeConfig } from "../config.js";
import type { Run } from "./program.js";
import { type StorageFence, tool, Unfenceable } from "./storage-fence.js";

type Settings = NonNullable<NodeConfig["fence"]["ceph"]>;

/** Reads an extended attribute; null where it cannot be read. */
export type ReadAttribute = (path: string, name: string) => Promise<string | null>;

const FS_DUMP = z.object({
  filesystems: z.array(z.object({ mdsmap: z.object({ fs_name: z.string(), in: z.array(z.number()) }) })),
});
const SESSIONS = z.array(z.object({ id: z.number() }));
const ATTRIBUTE_BYTES = 128;

/**
 * Evicts CephFS clients by their ids, which a cluster never gives out twice: a later mount of the same host is never hit. The
 * MDS frees the client's capabilities, and responds once the client is on the blocklist of the OSDs.
 */
export function cephFence(
  settings: Settings,
  run: Run,
  timeoutMs: number,
  read: ReadAttribute = readAttribute,
): StorageFence {
  const { user, conf, keyring } = settings;
  const ceph = tool(
    run,
    [
      ...["ceph", `--id=${user}`, "--format=json", "--admin-socket=", "--log-file="],
      ...(conf === undefined ? [] : [`--conf=${conf}`]),
      ...(keyring === undefined ? [] : [`--keyring=${keyring}`]),
    ],
    timeoutMs,
    `the node's user needs the program ceph and the key of client.${user}, with the caps of docs/fencing.md`,
  );
  const activeRanks = async () =>
    parsed(FS_DUMP, await ceph("fs", "dump")).filesystems.flatMap(({ mdsmap }) =>
      mdsmap.in.map((rank) => `mds.${mdsmap.fs_name}:${rank}`),
    );
  let fsid = "";
  let ranks: readonly string[] = [];
  /** An id of another Ceph cluster would be some other client here. */
  const idOf = async (identity: string) => {
    const [cluster, id = ""] = identity.split("/");
    fsid ||= parsed(z.object({ fsid: z.string() }), await ceph("fsid")).fsid;
    if (cluster === fsid && /^\d+$/.test(id)) return id;
    throw new Error(`the mount is of Ceph cluster ${cluster}, but ceph reaches ${fsid}; set fence.ceph.conf`);
  };
  return {
    kind: "ceph",
    async identify(path, mount) {
      if (mount !== null && !mount.type.includes("ceph"))
        throw new Unfenceable(`${path} is on ${mount.type}, not on CephFS`);
      const [cluster, client] = [await read(path, "ceph.cluster_fsid"), await read(path, "ceph.client_id")];
      const id = /^client\.?(\d+)$/.exec(client ?? "")?.[1];
      if (cluster !== null && id !== undefined) return `${cluster}/${id}`;
      throw new Unfenceable(
        `${path} does not report its ceph.client_id: the mount has failed, or its Ceph client is too old`,
      );
    },
    async check(identity) {
      const id = await idOf(identity);
      ranks = await activeRanks();
      const lists = await Promise.all(ranks.map((rank) => ceph("tell", rank, "client", "ls", `id=${id}`)));
      if (!lists.some((list) => parsed(SESSIONS, list).length > 0))
        throw new Error(`no MDS knows client.${id}, the mount of this host`);
    },
    async evict(identities) {
      const ids: string[] = [];
      for (const identity of identities) ids.push(await idOf(identity));
      const evictAt = (some: readonly string[]) =>
        Promise.all(
          some.flatMap((rank) => ids.map((id) => ceph("tell", rank, "client", "evict", `id=${id}`))),
        );
      // Each start of the program costs time, so the known ranks are told while the present ones are looked up.
      const known = ranks;
      const [first, present] = await Promise.allSettled([evictAt(known), activeRanks()]);
      if (present.status === "rejected") throw present.reason;
      ranks = present.value;
      if (first.status === "rejected") throw first.reason;
      if (ranks.length === 0) throw new Error("Ceph has no active MDS");
      await evictAt(ranks.filter((rank) => !known.includes(rank)));
      return ids.map((id) => `client.${id}`).join(", ");
    },
  };
}

function parsed<T>(schema: z.ZodType<T>, text: string): T {
  try {
    return schema.parse(JSON.parse(text));
  } catch {
    throw new Error(`unexpected output from ceph: ${JSON.stringify(text.slice(0, 80))}`);
  }
}

let getxattr: Parameters<typeof callLater>[0] | undefined;

async function readAttribute(path: string, name: string): Promise<string | null> {
  try {
    const { default: koffi } = await import("koffi");
    getxattr ??= koffi
      .load(null)
      .func("getxattr", "int64_t", ["const char *", "const char *", "void *", "size_t"]);
  } catch {
    throw new Unfenceable(
      "the package koffi is needed to read ceph.client_id: npm install --include=optional",
    );
  }
  const value = Buffer.alloc(ATTRIBUTE_BYTES);
  const length = await callLater(getxattr, path, name, value, value.length);
  return length < 0 ? null : value.toString("latin1", 0, length);
}
