import { DISK_MUTANTS, type DiskMutant } from "../simulation/core-world/mutants.js";
import type { Bug, Bugs } from "./bug.js";
import { COORDINATOR_BUGS } from "./bugs/coordinator.js";
import { FENCE_BUGS } from "./bugs/fences.js";
import { FILENODE_BUGS } from "./bugs/filenode.js";
import { LATE_MEMBER_BUGS } from "./bugs/late-member.js";
import { HOLDER_BUGS, OWNER_BUGS } from "./bugs/holdings.js";
import { LEAN_APPEND_BUGS, LEAN_BUGS } from "./bugs/lean.js";
import { OBJECT_BUGS } from "./bugs/objects.js";
import { OPERATOR_BUGS } from "./bugs/operators.js";
import { POSIX_BUGS } from "./bugs/posix.js";
import { RAFT_BUGS } from "./bugs/raft.js";
import { RECLAIM_BUGS } from "./bugs/reclaims.js";
import { REGRESSION_BUGS } from "./bugs/regressions.js";
import { REPLICA_BUGS } from "./bugs/replica.js";
import { SMB_BUGS } from "./bugs/smb.js";
import { LEGACY_STATE_BUGS, STATE_BUGS } from "./bugs/state.js";
import { ROCKSDB_BUGS, STORAGE_BUGS } from "./bugs/storage.js";

/** Those of the simulated disk have a switch: the patch turns it on. */
const DISK_BUGS: Bugs = Object.fromEntries(
  DISK_MUTANTS.map(({ name, rule, description }) => [
    name,
    {
      rule,
      breaks: description,
      patches: [["../test/simulation/core-world/mutants.js", "[name, false]", `[name, name === "${name}"]`]],
    },
  ]),
);

/** Where a bug is looked for: in a world of the simulator (`test/simulation/worlds.ts`), or by etcd's test files. */
export type Finder =
  | "core"
  | "etcd"
  | "cluster"
  | "damaged"
  | "scenes"
  | "replays"
  | "directoryLeases"
  | "puts"
  | "fences"
  | "lean"
  | "leanAppends"
  | "leanOwners"
  | "leanObjects"
  | "leanHolders"
  | "operators"
  | "damagedRocksdb"
  | "rocksdbScenes";

/** The name of a known bug. */
export type BugName =
  | DiskMutant
  | keyof typeof COORDINATOR_BUGS
  | keyof typeof FENCE_BUGS
  | keyof typeof FILENODE_BUGS
  | keyof typeof LATE_MEMBER_BUGS
  | keyof typeof LEAN_APPEND_BUGS
  | keyof typeof OWNER_BUGS
  | keyof typeof OBJECT_BUGS
  | keyof typeof HOLDER_BUGS
  | keyof typeof LEAN_BUGS
  | keyof typeof LEGACY_STATE_BUGS
  | keyof typeof OPERATOR_BUGS
  | keyof typeof POSIX_BUGS
  | keyof typeof RAFT_BUGS
  | keyof typeof RECLAIM_BUGS
  | keyof typeof REGRESSION_BUGS
  | keyof typeof REPLICA_BUGS
  | keyof typeof ROCKSDB_BUGS
  | keyof typeof SMB_BUGS
  | keyof typeof STATE_BUGS
  | keyof typeof STORAGE_BUGS;

/** A known bug, and who has to find it: one of these, the cheapest first. */
export interface KnownBug extends Bug {
  readonly name: BugName;
  readonly foundBy: readonly Finder[];
}

/** These need a situation that the other finders of their kind reach too seldom. */
const OWN_FINDERS: Partial<Record<BugName, Finder[]>> = {
  lockWithoutPrepare: ["replays"],
  directoryLeaseKept: ["directoryLeases"],
  directoryLeaseOfSizes: ["directoryLeases"],
  directoryLeasedForWriting: ["directoryLeases"],
  parentKeyIgnored: ["directoryLeases"],
  putPiecewise: ["puts"],
};

function known(bugs: Bugs, ...foundBy: Finder[]): KnownBug[] {
  const entries = Object.entries(bugs) as [BugName, Bug][];
  return entries.map(([name, bug]) => ({ ...bug, name, foundBy: OWN_FINDERS[name] ?? foundBy }));
}

/** All known bugs, by the part of the product that they are in. */
export const BUGS: readonly KnownBug[] = [
  ...known(RAFT_BUGS, "core", "etcd"),
  ...known(DISK_BUGS, "core"),
  ...known(STATE_BUGS, "cluster", "scenes"),
  ...known(LEGACY_STATE_BUGS),
  ...known(COORDINATOR_BUGS, "cluster"),
  ...known(FENCE_BUGS, "fences"),
  ...known(LEAN_BUGS, "lean"),
  ...known(LEAN_APPEND_BUGS, "leanAppends"),
  ...known(OWNER_BUGS, "leanOwners"),
  ...known(OBJECT_BUGS, "leanObjects"),
  ...known(HOLDER_BUGS, "leanHolders"),
  ...known(OPERATOR_BUGS, "operators"),
  ...known(REPLICA_BUGS, "cluster"),
  ...known(STORAGE_BUGS, "damaged"),
  ...known(ROCKSDB_BUGS, "damagedRocksdb", "rocksdbScenes"),
  ...known(FILENODE_BUGS, "replays", "cluster", "scenes"),
  // solo-scenes.slow.test.ts finds these.
  ...known(LATE_MEMBER_BUGS),
  ...known(RECLAIM_BUGS),
  // posix-model.test.ts finds these.
  ...known(POSIX_BUGS),
  // regressions.test.ts finds these.
  ...known(REGRESSION_BUGS),
  ...known(SMB_BUGS, "cluster"),
];

/** A known bug by its name; throws RangeError where there is none. */
export function bugNamed(name: string): KnownBug {
  const bug = BUGS.find((one) => one.name === name);
  if (bug === undefined) throw new RangeError(`no mutant named ${name}`);
  return bug;
}
