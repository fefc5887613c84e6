import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Runtime } from "../runtime/index.js";
import type { KvStore } from "../runtime/api.js";
import { type ExpectedIdentity, BOOTSTRAP_INDEX, NodeStorage, openStore, storeOf } from "../storage/index.js";
import type { NodeConfig } from "./config.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";
import { storageExit } from "./storage-exits.js";

/** The incarnation of every new disk. */
const FIRST_INCARNATION = 1;

/**
 * Reads what a store says about itself. An empty one becomes this node's: an initial member's beside `initialMembers`, or, with null,
 * that of a member which gets everything from the others. Rejects for one that is another node's, damaged, or newer.
 */
export async function claimStorage(
  kv: KvStore,
  runtime: Runtime,
  expected: ExpectedIdentity,
  initialMembers: readonly number[] | null,
): Promise<NodeStorage> {
  const storage = await NodeStorage.open(kv, runtime);
  if (storage.identity !== null) {
    storage.checkIdentity(expected);
    return storage;
  }
  const who = { ...expected, incarnation: FIRST_INCARNATION };
  const nobody = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  if (initialMembers === null) await storage.initialise(who, nobody);
  else await storage.initialise(who, { ...nobody, voters: initialMembers }, BOOTSTRAP_INDEX);
  runtime.log.info({ ...expected, initialMembers }, "empty data directory initialized");
  return storage;
}

/**
 * Opens the database of a node, and with it takes the lock on the data directory. An empty disk becomes this node's; a
 * disk of another node, of another cluster or of a newer version, and a damaged one, are rejected. `makeRoom` is called
 * when a write finds no space.
 */
export async function openNodeStorage(
  config: NodeConfig,
  runtime: Runtime,
  makeRoom: () => Promise<boolean>,
): Promise<NodeStorage> {
  const directory = join(config.data, "db");
  const raftId = config.member.raftId;
  const expected = { clusterId: config.cluster.id, name: config.name, raftId };
  // Once it has joined it knows the others by itself, whatever the configuration says.
  if (config.cluster.join && config.cluster.members.length === 1 && !existsSync(directory))
    throw new NodeExitError(
      NODE_EXIT.usage,
      `configuration: cluster.join is true, and cluster.members names only ${config.name}: there is no member to join`,
      "add the current members to cluster.members, with name, raftId, grpc and http as `holdfast members` shows them",
    );
  try {
    const store = storeOf(directory, config.store);
    if (store !== (config.store ?? store))
      runtime.log.warn(
        { store, configured: config.store },
        "the data directory keeps the store that it was created with",
      );
    const kv = await openStore(directory, { store, makeRoom });
    const voters = config.cluster.members.map((member) => member.raftId);
    return await claimStorage(kv, runtime, expected, config.cluster.join ? null : voters);
  } catch (thrown) {
    throw storageExit(directory, thrown);
  }
}
