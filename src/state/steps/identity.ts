import { type Decoded, orEmpty } from "../../wire/decoded.js";
import { copyOf } from "../../wire/copy.js";
import { v1 } from "../../wire/index.js";
import { type Id, idOf } from "../ids.js";
import { hash32 } from "../hash.js";

/**
 * What makes two calls under one request id the same call: the client's own arguments. Left out is what a repeat through
 * another node or after a failover may carry differently: the fence, what the node observed, ids that it proposes, the
 * replay flag and the channel sequence. Each member computes it for each command.
 */
export function openIdentity(command: Decoded<v1.IOpenHandle>): Uint8Array {
  const copy: v1.IOpenHandle = copyOf(command);
  copy.fence = null;
  copy.observed = null;
  copy.handleId = NONE;
  copy.replay = false;
  copy.channelSequence = 0;
  copy.maximalAccess = 0;
  copy.limitsAccess = false;
  copy.descriptor = NONE;
  copy.labels = NONE;
  copy.uid = null;
  copy.early = false;
  copy.sole = false;
  copy.nfsDelegationId = NONE;
  // A node sets these only once the cluster has named locks, which may be between a call and its retry.
  copy.locksOnly = false;
  copy.namedLock = false;
  // What stands under other letters of the name may be another thing at the repeat.
  copy.path = command.askedPath || command.path;
  copy.askedPath = "";
  copy.lease = command.lease ? leaseIdentity(command.lease) : null;
  return v1.OpenHandle.encode(copy).finish();
}

// The key of an oplock is its node's choice.
function leaseIdentity({ key, parentKey, oplock }: Decoded<v1.ILeaseRequest>): v1.ILeaseRequest {
  return oplock ? { oplock } : { key, parentKey };
}

/** As above, of a reconnect: any answer about the lease is the same call. */
export function reconnectIdentity(command: Decoded<v1.IReconnectHandle>): Uint8Array {
  return v1.ReconnectHandle.encode(
    copyOf(command, { fence: null, channelSequence: 0, lease: null }),
  ).finish();
}

/** As above, of a close: the handle and the request id alone. */
export function closeIdentity(command: Decoded<v1.ICloseHandle>): Uint8Array {
  return v1.CloseHandle.encode({
    handleId: command.handleId,
    request: command.request ?? null,
    ...(command.ifOpenSequence ? { ifOpenSequence: command.ifOpenSequence } : {}),
  }).finish();
}

/** As above, of a delete mark: without what the node saw. */
export function dispositionIdentity(command: Decoded<v1.ISetDisposition>): Uint8Array {
  return v1.SetDisposition.encode(
    copyOf(command, { fence: null, observed: null, directoryEmpty: false }),
  ).finish();
}

/** As above, of locks and unlocks: whether it would have waited makes no other call of it. */
export function lockIdentity(command: Decoded<v1.ILock>): Uint8Array {
  const copy: v1.ILock = copyOf(command);
  copy.elements = command.elements.map(asIfItWaited);
  copy.fence = null;
  copy.channelSequence = 0;
  // A node sets it only once the cluster has lock records, which may be between a call and its retry.
  copy.omitHeld = false;
  return v1.Lock.encode(copy).finish();
}

function asIfItWaited(element: v1.ILockElement): v1.ILockElement {
  const copy = copyOf(element);
  copy.failImmediately = false;
  return copy;
}

/** As above, of a protocol's blob. */
export function blobIdentity(command: Decoded<v1.ISetBlob>): Uint8Array {
  return v1.SetBlob.encode({ ...command, fence: null }).finish();
}

/** As above, of a cancel. */
export function cancelIdentity(command: Decoded<v1.ICancelPending>): Uint8Array {
  return v1.CancelPending.encode({ ...command, fence: null }).finish();
}

/** As above, of an effect: what it is to do, not what was seen before it. */
export function effectIdentity(command: Decoded<v1.IBeginEffect>): Uint8Array {
  const effect = orEmpty(command.effect, v1.EffectRecord);
  // Of a handle it is its lease's; absent it takes no byte, as before there was one.
  const named = !effect.handleId.length && effect.parentKey.length;
  // A symbolic link gets none below cluster version 11, and its retry may come after the upgrade.
  const hasAttributes = effect.posixAttributes.length && effect.kind !== v1.EffectKind.EFFECT_SYMLINK;
  return v1.EffectRecord.encode({
    kind: effect.kind,
    handleId: effect.handleId,
    share: effect.share,
    path: effect.handleId.length ? "" : command.askedPath || effect.path,
    targetPath: command.askedTargetPath || effect.targetPath,
    length: effect.length,
    dataDigest: effect.dataDigest,
    replace: effect.replace,
    description: effect.description,
    key: effect.key,
    attributes: effect.attributes,
    request: command.request ?? null,
    ...(hasAttributes ? { posixAttributes: effect.posixAttributes } : {}),
    ...(named ? { parentKey: effect.parentKey } : {}),
  }).finish();
}

/** Eight bytes that stand for the arguments. */
export function digestOf(identity: Uint8Array): Id {
  const digest = Buffer.allocUnsafe(8);
  digest.writeInt32BE(hash32(identity, 0x9e3779b1), 0);
  digest.writeInt32BE(hash32(identity, 0x7f4a7c15), 4);
  return idOf(digest);
}

const NONE = new Uint8Array(0);
