/** Client ids and sessions (RFC 8881, 2.4 and 2.10). */
import { printable } from "../../../wire/format.js";
import { limits } from "../../../wire/limits.js";
import { shorten } from "../../../wire/text.js";
import type { NfsClient } from "../client.js";
import type { Compound, Operation } from "../compound.js";
import {
  clientGuidOf,
  clientIdOf,
  readSessionId,
  SESSION_NUMBER_MAX,
  type SessionId,
  writeSessionId,
} from "../ids.js";
import { NfsError } from "../wire/status.js";
import type { XdrReader, XdrWriter } from "../wire/xdr.js";

const NFS4_OPAQUE_LIMIT = 1024;
const NFS4_VERIFIER_SIZE = 8;
const EXCHGID4_FLAG_USE_NON_PNFS = 0x00010000;
const EXCHGID4_FLAG_UPD_CONFIRMED_REC_A = 0x40000000;
const EXCHGID4_FLAG_CONFIRMED_R = 0x80000000;
const SP4_NONE = 0;
/** With it, Linux creates exclusively with GUARDED4, and no verifier has to be stored. */
const CREATE_SESSION4_FLAG_PERSIST = 1;
const CDFC4_BACK = 2;
const CDFS4_FORE = 1;
const FIRST_SESSION = 1;
const OWNER_SHOWN_MAX = 40;

function find({ server, connection, exports }: Compound, clientId: bigint): Promise<NfsClient | null> {
  return server.clients.find(connection, clientId, () => exports.principals());
}

async function clientOf(compound: Compound, { clientId, number, slots }: SessionId): Promise<NfsClient> {
  const isOurs = number >= FIRST_SESSION && number <= SESSION_NUMBER_MAX && slots <= limits.slotsPerSession;
  const client = isOurs && slots > 0 ? await find(compound, clientId) : null;
  if (client === null) throw new NfsError("BADSESSION");
  return client;
}

export const exchangeId: Operation = async (compound, args, result) => {
  const { server, connection } = compound;
  const [verifier, owner, flags] = [
    args.fixed(NFS4_VERIFIER_SIZE),
    args.opaque(NFS4_OPAQUE_LIMIT),
    args.u32(),
  ];
  // State protection needs Kerberos.
  if (args.u32() !== SP4_NONE) throw new NfsError("INVAL");
  // The implementation's domain, name and date.
  args.array(1, () => [args.opaque(), args.opaque(), args.u64(), args.u32()]);
  const guid = clientGuidOf(connection.address, owner);
  const clientId = clientIdOf(guid, verifier);
  const isConfirmed = (await find(compound, clientId)) !== null;
  if (!isConfirmed) {
    if (flags & EXCHGID4_FLAG_UPD_CONFIRMED_REC_A) throw new NfsError("NOENT");
    const name = `${shorten(printable(owner.toString()), OWNER_SHOWN_MAX)} (${connection.address})`;
    server.clients.propose(connection, clientId, { guid, name });
  }
  result.u64(clientId).u32(FIRST_SESSION);
  result.u32(EXCHGID4_FLAG_USE_NON_PNFS + (isConfirmed ? EXCHGID4_FLAG_CONFIRMED_R : 0)).u32(SP4_NONE);
  // The server's owner, its scope, and no implementation id.
  result.u64(0).string(server.clusterUid()).string(server.clusterUid()).u32(0);
};

/** channel_attrs4, in its order. */
interface Channel {
  readonly requestBytes: number;
  readonly responseBytes: number;
  readonly cachedBytes: number;
  readonly operations: number;
  readonly slots: number;
}

/** What the client asks for, within this server's limits. */
function readChannel(args: XdrReader): Channel {
  const atMost = (limit: number) => Math.min(args.u32(), limit);
  // Header padding before the limits, and RDMA after them.
  args.u32();
  const channel = {
    requestBytes: atMost(limits.nfsRecordBytesMax),
    responseBytes: atMost(limits.nfsRecordBytesMax),
    cachedBytes: atMost(limits.nfsCachedReplyBytesMax),
    operations: atMost(limits.nfsOperationsMax),
    slots: atMost(limits.slotsPerSession),
  };
  args.array(1, () => args.u32());
  return channel;
}

function writeChannel(result: XdrWriter, channel: Channel): void {
  result.u32(0).u32(channel.requestBytes).u32(channel.responseBytes).u32(channel.cachedBytes);
  result.u32(channel.operations).u32(channel.slots).u32(0);
}

/** There is no back channel, so what follows the channels is not read, and no operation can follow. */
export const createSession: Operation = async ({ server, connection, exports }, args, result) => {
  const [clientId, number] = [args.u64(), args.u32(), args.u32()];
  const [fore, back] = [readChannel(args), readChannel(args)];
  if (fore.slots === 0 || fore.operations === 0) throw new NfsError("TOOSMALL");
  if (number < FIRST_SESSION || number > SESSION_NUMBER_MAX) throw new NfsError("SEQ_MISORDERED");
  const client = await server.clients.confirm(connection, clientId, () => exports.principals());
  if (client === null) throw new NfsError("STALE_CLIENTID");
  const id = client.createSession({ clientId, number, slots: fore.slots });
  writeSessionId(result, id).u32(number).u32(CREATE_SESSION4_FLAG_PERSIST);
  writeChannel(result, { ...fore, slots: id.slots });
  writeChannel(result, back);
};

export const sequence: Operation = async (compound, args, result) => {
  const session = readSessionId(args);
  // Then the highest slot in use, and whether to cache the response.
  const [sequenceId, slotId] = [args.u32(), args.u32(), args.u32(), args.bool()];
  const client = await clientOf(compound, session);
  const slots = client.slotsOf(session);
  const slot = slots[slotId];
  if (slot === undefined) throw new NfsError("BADSLOT");
  const attempt = await slot.enter(sequenceId);
  if (typeof attempt !== "string") return void (compound.cachedReply = attempt);
  compound.sequence = { client, session, slot, slotId, sequenceId, attempt };
  const highest = slots.length - 1;
  writeSessionId(result, session).u32(sequenceId).u32(slotId).u32(highest).u32(highest).u32(0);
};

export const bindConnToSession: Operation = async (compound, args, result) => {
  const [session, direction] = [readSessionId(args), args.u32(), args.bool()];
  (await clientOf(compound, session)).slotsOf(session);
  if (direction === CDFC4_BACK) throw new NfsError("INVAL");
  writeSessionId(result, session).u32(CDFS4_FORE).bool(false);
};

export const destroySession: Operation = async (compound, args) => {
  const session = readSessionId(args);
  (await clientOf(compound, session)).destroySession(session);
};

export const destroyClientid: Operation = async (compound, args) => {
  const client = await find(compound, args.u64());
  if (client === null) throw new NfsError("STALE_CLIENTID");
  if (client.hasSession) throw new NfsError("CLIENTID_BUSY");
  await client.close();
};

/** There is no grace period to end. */
export const reclaimComplete: Operation = (_, args) => void args.bool();
