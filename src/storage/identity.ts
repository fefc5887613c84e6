import { ErrorCode, HoldfastError } from "../wire/errors.js";

/** The layout of the data directories that this program makes. It also reads those of format 1, which lie in RocksDB. */
export const FORMAT_VERSION = 2;

/** Who this data directory belongs to. Written once, before anything else. */
export interface NodeIdentity {
  readonly formatVersion: number;
  readonly clusterId: string;
  readonly name: string;
  /** Zero for a node that is no coordinator. */
  readonly raftId: number;
  /** Rises when a member is added again after its disk was lost. */
  readonly incarnation: number;
  /** Random, made with the directory: tells a wiped disk from the one that it replaced (hex, 32 characters). */
  readonly diskId: string;
}

/** What the configuration says this node is. */
export type ExpectedIdentity = Pick<NodeIdentity, "clusterId" | "name" | "raftId">;

/** Rejects a directory of another cluster or another node; says which and what to do. */
export function checkIdentity(found: NodeIdentity, expected: ExpectedIdentity): void {
  if (found.clusterId !== expected.clusterId)
    throw new HoldfastError(
      ErrorCode.WRONG_CLUSTER,
      `the data directory belongs to cluster ${found.clusterId}, the configuration says ${expected.clusterId}`,
      { next: "correct cluster.id in the configuration, or set data there to this cluster's directory" },
    );
  if (found.name !== expected.name || found.raftId !== expected.raftId)
    throw new HoldfastError(
      ErrorCode.PRECONDITION_FAILED,
      `the data directory belongs to node ${found.name} (member ${found.raftId}), the configuration says ${expected.name} (member ${expected.raftId})`,
      {
        next: "correct the node's name and id in the configuration, or set data there to this node's own directory",
      },
    );
}

/** What this node remembers of a peer's disk: the newest incarnation that it has talked to. */
export interface PeerDisk {
  readonly raftId: number;
  readonly incarnation: number;
  readonly diskId: string;
}

/**
 * Rejects a peer whose disk is not the one that it had: an older incarnation, or the same incarnation on another disk,
 * that is, a wiped one. Such a member has forgotten its votes and could vote twice. Null means welcome.
 */
export function rejectPeerDisk(known: PeerDisk | undefined, said: PeerDisk): string | null {
  if (known === undefined || said.incarnation > known.incarnation) return null;
  if (said.incarnation < known.incarnation)
    return `member ${said.raftId} presents incarnation ${said.incarnation}, but incarnation ${known.incarnation} has replaced it`;
  if (said.diskId === known.diskId) return null;
  return `member ${said.raftId} presents another disk under incarnation ${said.incarnation}: its data directory was wiped or replaced`;
}
