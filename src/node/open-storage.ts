import { existsSync } from "node:fs";
import { rename, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Runtime } from "../runtime/index.js";
import type { KvStore } from "../runtime/api.js";
import { type ExpectedIdentity, BOOTSTRAP_INDEX, NodeStorage, openStore, storeOf } from "../storage/index.js";
import { isJoiner, type NodeConfig } from "./config.js";
import { askToJoin, placeOfInitialMember, type Wait } from "./joining.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";
import { type Membership, withOwnId } from "./replacement.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { storageExit } from "./storage-exits.js";

/** The incarnation of every new disk. */
const FIRST_INCARNATION = 1;

/**
 * Reads what a store says about itself. An empty one becomes this node's: an initial member's beside `initialMembers`, or, with null,
 * that of a member which gets everything from the others. Rejects for one that is another node's, damaged, or newer. `learnId`
 * gives an empty one its id where the configuration has none.
 */
export async function claimStorage(
  kv: KvStore,
  runtime: Runtime,
  expected: ExpectedIdentity,
  initialMembers: readonly number[] | null,
  learnId?: () => Promise<number>,
): Promise<NodeStorage> {
  const storage = await NodeStorage.open(kv, runtime);
  if (storage.identity !== null) {
    // A replacement has a higher id than the member that the configuration may still name.
    storage.checkIdentity({ ...expected, raftId: Math.max(expected.raftId, storage.identity.raftId) });
    return storage;
  }
  const raftId = expected.raftId || (await learnId?.());
  if (raftId === undefined)
    throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, `${expected.name} is a joiner without data`, {
      next: "run this at one of cluster.members",
    });
  const who = { ...expected, raftId, incarnation: FIRST_INCARNATION };
  const nobody = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  if (initialMembers === null) await storage.initialise(who, nobody);
  else await storage.initialise(who, { ...nobody, voters: initialMembers }, BOOTSTRAP_INDEX);
  runtime.log.info({ ...expected, raftId, initialMembers }, "empty data directory initialized");
  return storage;
}

/**
 * Opens the database of a node, and with it takes the lock on the data directory. An empty disk becomes this node's; a
 * disk of another node, of another cluster or of a newer version, and a damaged one, are rejected. `makeRoom` is called
 * when a write finds no space. Also returns the members with the ids that count, which are not the configuration's for a
 * joiner, or after a replacement.
 */
export async function openNodeStorage(
  config: NodeConfig,
  runtime: Runtime,
  makeRoom: () => Promise<boolean>,
  wait: Wait,
): Promise<{ readonly storage: NodeStorage; readonly membership: Membership }> {
  const directory = join(config.data, "db");
  // Once it has joined it knows the others by itself, whatever the configuration says.
  if (config.cluster.join && config.cluster.members.length === 1 && !existsSync(directory))
    throw new NodeExitError(
      NODE_EXIT.usage,
      `configuration: cluster.join is true, and cluster.members names only ${config.name}: there is no member to join`,
      "add the current members to cluster.members, with name, raftId, grpc and http as `holdfast members` shows them",
    );
  const open = async ({ cluster, member }: Membership): Promise<NodeStorage> => {
    const store = storeOf(directory, config.store);
    if (store !== (config.store ?? store))
      runtime.log.warn(
        { store, configured: config.store },
        "the data directory keeps the store that it was created with",
      );
    const kv = await openStore(directory, { store, makeRoom });
    const expected = { clusterId: cluster.id, name: member.name, raftId: member.raftId };
    return claimStorage(
      kv,
      runtime,
      expected,
      cluster.join ? null : cluster.members.map((each) => each.raftId),
      async () => (await askToJoin(config, wait)).member.raftId,
    );
  };
  try {
    let storage = await open(config);
    const stored = withOwnId(config, storage.identity?.raftId ?? config.member.raftId);
    if (storage.applied.index > BOOTSTRAP_INDEX) return { storage, membership: stored };
    const place = isJoiner(config) ? askToJoin(config, wait) : placeOfInitialMember(config, wait);
    const membership =
      (await place.catch(async (thrown: unknown) => {
        await storage.close();
        throw thrown;
      })) ?? stored;
    if (membership.member.raftId !== stored.member.raftId) {
      await storage.close();
      await discard(directory);
      storage = await open(membership);
    }
    return { storage, membership };
  } catch (thrown) {
    throw storageExit(directory, thrown);
  }
}

/** Removes a database without state. A crash must not leave a part of it, which would pass for damage. */
async function discard(directory: string): Promise<void> {
  const aside = `${directory}.discarded`;
  await rm(aside, { recursive: true, force: true });
  await rename(directory, aside);
  await rm(aside, { recursive: true });
}
