/** Situations that runs of the whole product have to reach; see `CORE_SITUATIONS`. */
export const CLUSTER_SITUATIONS: readonly string[] = [
  "closed on a full disk",
  "SMB client has its handle back",
  "SMB client told to give up what it caches",
  "cluster of 1",
  "cluster of 3",
  "cluster of 5",
  "damaged log refused at start",
  "damaged record refused at start",
  "delegation lost",
  "delegation recalled",
  "delegation used",
  "disk declared full",
  "end of a process reported",
  "everybody served after the faults",
  "file closed that was opened with a share mode",
  "file opened after somebody left it open",
  "file opened with a share mode",
  "full disk left without help",
  "leader killed",
  "level raised after an upgrade",
  "lock granted",
  "lock refused",
  "lost member replaced",
  "majority without data disks founded nothing",
  "member removed and stopped",
  "node stopped because its disk failed",
  "nodes agree after the faults",
  "open refused by a share mode after a failover",
  "open refused by a share mode",
  "operation ended: drain",
  "operation ended: transfer",
  "operator: cordon done",
  "operator: drain done",
  "operator: members add-learner done",
  "operator: members demote done",
  "operator: members demote refused",
  "operator: members promote done",
  "operator: members promote refused",
  "operator: members remove done",
  "operator: members remove refused",
  "operator: move of the leader done",
  "operator: transfer of a session by force done",
  "operator: transfer of a session by force refused",
  "operator: transfer of a session done",
  "operator: transfer of a session refused",
  "operator: transfer of a share done",
  "operator: uncordon done",
  "owner of sessions killed",
  "owner paused beyond its lease",
  "resumed on a full disk",
  "session changed its owner",
  "small file made",
  "wiped disk refused by its peers",
  "witness ended a registration",
  "witness told of a dead node",
  "witness told of a move",
  "witness took a registration",
];

/**
 * Seeds that together reach all of them, those first that reach what the others do not. More than are needed, because a
 * change of the product moves what a seed does; a run stops at the first by which nothing is missing.
 */
export const CLUSTER_SITUATION_SEEDS: readonly number[] = [
  165, 200, 129, 93, 112, 332, 20, 14, 31, 25, 15, 19, 24, 218, 248, 11, 23, 118, 44, 30, 38, 35, 105, 220,
  55, 66, 127, 273, 279, 50, 63, 99, 113, 136, 201,
];

/** What runs on the journal have to reach. */
export const JOURNAL_SITUATIONS: readonly string[] = [
  "damaged log refused at start",
  "disk declared full",
  "journal: crash after a merge",
  "journal: crash with tables",
  "journal: power failure",
  "journal: start over the pages of a failed sync",
];

/** What runs on the stand-in for RocksDB have to reach. */
export const ROCKSDB_SITUATIONS: readonly string[] = [
  "damaged log refused at start",
  "damaged record refused at start",
  "database opened anew on a full disk",
  "node stopped because its disk failed",
  "torn tail cut at start",
];

/** What the scenes have to reach. */
export const SCENE_SITUATIONS: readonly string[] = [
  "scene: append whose sync failed was sent again",
  "scene: append landed after it was taken back",
  "scene: contents put while their owner died",
  "scene: directory lease ended",
  "scene: directory lease ended, its holder away",
  "scene: folder filled",
  "scene: folder filled, its owner died",
  "scene: folder filled, its owner stopped",
  "scene: handle taken up near its deadline: done",
  "scene: killed after its disk was full",
  "scene: newer application let in",
  "scene: older application refused",
  "scene: owner killed while a file is edited",
  "scene: owner killed while it creates files",
  "scene: served by another while its owner was stopped",
];

/** What runs with a fence have to reach. */
export const FENCE_SITUATIONS: readonly string[] = [
  "dead host fenced while the others stall",
  "deposed leader woke up",
  "hung mount fenced",
  "node stopped, not fenced",
  "shared stall ended",
];

/** Seeds from here on have POSIX clients too. The lower ones are known for what they reach, and stay as they are. */
export const POSIX_SEEDS_FROM = 1_000_000;

/** What runs with POSIX clients have to reach. */
export const POSIX_SITUATIONS: readonly string[] = [
  "POSIX: I/O passed an advisory lock",
  "POSIX: an open file had no name",
  "POSIX: lock refused",
  "POSIX: lost response to close found",
  "POSIX: lost response to open found",
  "POSIX: lost response to posixLock found",
  "POSIX: opened again",
  "POSIX: session followed its client",
];
