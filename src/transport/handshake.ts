import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { Introductions, PeerIdentity } from "./api.js";
import { PROTOCOL_VERSION } from "./options.js";
import { isMemberId } from "./raft-codec.js";

/** This node, as it introduces itself. */
export interface SelfIdentity extends PeerIdentity {
  /** Random id of the data directory. */
  readonly diskId: string;
  /** `tls.sharedName` */
  readonly sharedName?: string | undefined;
  /** Absent: it says nothing more, and takes whatever others say. */
  readonly introductions?: Introductions;
}

/** What a peer said about its disk; the storage remembers it and answers why it is to be rejected, or null. */
export type AdmitPeer = (said: {
  readonly raftId: number;
  readonly incarnation: number;
  readonly diskId: string;
}) => string | null;

/** What an operator does about a member that comes with an empty data directory. */
export const LOST_DISK_NEXT =
  "mount its data disk and start it again; if that is lost: holdfast members replace NAME, then start it again";
const CERTIFICATE_NEXT =
  "give each member a certificate whose common name is its name, or tls.sharedName (tls.cert)";
const CONFIG_NEXT = "check the members and their addresses in the configuration";

/** How a peer says "your disk is not the one that I know you by": that of the node was wiped or replaced. */
export const DISK_REJECTED = ErrorCode.PERMISSION_DENIED;

/** How a peer says "another process runs in your name, and I am linked to that". */
export const RIVAL_REJECTED = ErrorCode.NOT_OWNER;

const RIVAL_NEXT =
  "stop one of the two; a copy of a data directory must never run beside the original, nor after it";

/** A peer comes while another process of the same name is linked, which is reached at `address`. */
export function rejectRival(name: string, address: string): HoldfastError {
  return reject(RIVAL_REJECTED, `another process runs as ${name} at ${address}`, RIVAL_NEXT);
}

/** The first frame on a link, and part of the first chunk of a snapshot stream. */
export function makeHello(self: SelfIdentity, to: number, toIncarnation: number): v1.IPeerHello {
  return {
    ...self.introductions?.say(),
    protocolVersion: PROTOCOL_VERSION,
    clusterId: self.clusterId,
    from: self.raftId,
    fromIncarnation: self.incarnation,
    to,
    toIncarnation,
    fromName: self.name,
    fromDisk: self.diskId,
  };
}

/** Why a peer may not call itself member `raftId` by this name; null when it may. */
export type ProvePeer = (raftId: number, name: string) => string | null;

/** Why a hello is rejected; null when the peer is welcome. Says which of the things that must match does not. */
export function rejectHello(
  hello: v1.IPeerHello | null | undefined,
  self: SelfIdentity,
  admit: AdmitPeer,
  prove: ProvePeer,
): HoldfastError | null {
  if (!hello)
    return reject(ErrorCode.INVALID_ARGUMENT, "the first frame of a peer is its hello", CONFIG_NEXT);
  if (hello.protocolVersion !== PROTOCOL_VERSION)
    return reject(
      ErrorCode.UNSUPPORTED_VERSION,
      `peer protocol ${hello.protocolVersion}, this node speaks ${PROTOCOL_VERSION}`,
      "run the same version on all members",
    );
  if (hello.clusterId !== self.clusterId)
    return reject(
      ErrorCode.WRONG_CLUSTER,
      `peer of cluster "${hello.clusterId}", this node belongs to "${self.clusterId}"`,
      CONFIG_NEXT,
    );
  if (hello.to !== self.raftId)
    return reject(
      ErrorCode.UNKNOWN_MEMBER,
      `the peer looks for member ${hello.to}, this is member ${self.raftId} (${self.name})`,
      CONFIG_NEXT,
    );
  if (hello.toIncarnation && hello.toIncarnation !== self.incarnation)
    return reject(
      ErrorCode.PRECONDITION_FAILED,
      `the peer looks for incarnation ${hello.toIncarnation} of member ${self.raftId}, this is ${self.incarnation}`,
      LOST_DISK_NEXT,
    );
  const from = hello.from;
  if (!isMemberId(from) || from === self.raftId)
    return reject(ErrorCode.INVALID_ARGUMENT, `a peer cannot be member ${from} here`, CONFIG_NEXT);
  // Before its disk is remembered: a stranger must not leave a note under a member's number.
  const unproven = prove(from, hello.fromName ?? "");
  if (unproven !== null) return reject(ErrorCode.ACCESS_DENIED, unproven, CERTIFICATE_NEXT);
  const unwelcome = self.introductions?.hear(from, hello) ?? null;
  if (unwelcome !== null) return unwelcome;
  const rejection = rejectDisk(from, hello.fromIncarnation, hello.fromDisk, admit, DISK_REJECTED);
  if (rejection === null || self.introductions?.leads?.() !== true) return rejection;
  return new HoldfastError(rejection.code, rejection.message, {
    ...rejection.extras,
    leader: { node: self.name },
  });
}

/** The response to a hello. */
export function makeWelcome(self: SelfIdentity): v1.IPeerWelcome {
  const { raftId, incarnation, diskId } = self;
  return { ...self.introductions?.say(), node: raftId, incarnation, disk: diskId };
}

/** Why the node that answered is not the one that was dialled; null when it is. */
export function rejectWelcome(
  welcome: v1.IPeerWelcome,
  expected: number,
  self: SelfIdentity,
  admit: AdmitPeer,
): HoldfastError | null {
  if (welcome.node !== expected)
    return reject(
      ErrorCode.UNKNOWN_MEMBER,
      `member ${welcome.node} responds at the address of member ${expected}`,
      CONFIG_NEXT,
    );
  const unwelcome = self.introductions?.hear(expected, welcome) ?? null;
  if (unwelcome !== null) return unwelcome;
  return rejectDisk(expected, welcome.incarnation, welcome.disk, admit, ErrorCode.PRECONDITION_FAILED);
}

function rejectDisk(
  raftId: number,
  incarnation: number | null | undefined,
  diskId: string | null | undefined,
  admit: AdmitPeer,
  code: ErrorCode,
): HoldfastError | null {
  if (!Number.isSafeInteger(incarnation) || !incarnation || !diskId || diskId.length > 64)
    return reject(ErrorCode.INVALID_ARGUMENT, `member ${raftId} does not say which disk it has`, CONFIG_NEXT);
  const rejection = admit({ raftId, incarnation, diskId });
  return rejection === null ? null : reject(code, rejection, LOST_DISK_NEXT);
}

function reject(code: ErrorCode, message: string, next: string): HoldfastError {
  return new HoldfastError(code, message, { next });
}
