/** The COMPOUND procedure (RFC 8881, 16.2). */
import { NFS_OPERATIONS, whoMay } from "../../access/table.js";
import { limits } from "../../wire/limits.js";
import type { Compound } from "./compound.js";
import { isReadOnly, PSEUDO_ROOT } from "./filehandles.js";
import { Unanswered } from "./model.js";
import { OPERATIONS, STATUSES } from "./operations/index.js";
import { checkResponse } from "./operations/sessions.js";
import { LAST_OPCODE, Op, OP_ILLEGAL, OP_NAMES, type OpName } from "./wire/opcodes.js";
import { NFS4_OK, NfsError, nfsErrorOf, Status } from "./wire/status.js";
import type { XdrReader, XdrWriter } from "./wire/xdr.js";
import { authSysOn } from "./exports.js";

const TAG_BYTES_MAX = 1024;

/** These may come without SEQUENCE, and then alone. */
const SESSIONLESS: ReadonlySet<OpName | undefined> = new Set<OpName>([
  "EXCHANGE_ID",
  "CREATE_SESSION",
  "BIND_CONN_TO_SESSION",
  "DESTROY_SESSION",
  "DESTROY_CLIENTID",
]);

/** Appends the result to `reply`. Throws BadXdr for a compound without a readable head, and Unanswered. */
export async function processCompound(compound: Compound, args: XdrReader, reply: XdrWriter): Promise<void> {
  const start = reply.position;
  let cached: Buffer | null = null;
  try {
    await runAll(compound, args, reply);
    for (const recorded of compound.recording) await recorded;
    if (compound.cachedReply !== null) {
      reply.cut(start);
      reply.fixed(compound.cachedReply);
    }
    // Also where the client has not asked for it: a late copy of a WRITE must not run again.
    else if (reply.length <= limits.nfsCachedReplyBytesMax) cached = reply.since(start);
  } catch (thrown) {
    // Its slot would take the retry for that of a compound that has ended.
    if (thrown instanceof Unanswered) compound.sequence?.client.drop();
    throw thrown;
  } finally {
    compound.sequence?.slot.leave(cached);
    compound.sequence?.renew();
  }
}

async function runAll(compound: Compound, args: XdrReader, reply: XdrWriter): Promise<void> {
  const { meter } = compound.server.runtime;
  const statusAt = reply.position;
  const countAt = reply.u32(NFS4_OK).opaque(args.opaque(TAG_BYTES_MAX)).position;
  reply.u32(0);
  const [minorVersion, count] = [args.u32(), args.u32()];
  const lastOpcode = LAST_OPCODE.get(minorVersion);
  if (lastOpcode === undefined) {
    const { server, connection, exports } = compound;
    server.mountFailures.note(connection, exports, `it asks for NFS 4.${minorVersion}`);
    return reply.patch(statusAt, Status.MINOR_VERS_MISMATCH);
  }
  compound.minorVersion = minorVersion;
  compound.count = count;
  for (let place = 0; place < count && compound.cachedReply === null; place++) {
    const sent = args.u32();
    const opcode = sent >= Op.ACCESS && sent <= lastOpcode ? sent : OP_ILLEGAL;
    const name = OP_NAMES.get(opcode);
    reply.patch(countAt, place + 1);
    const resultAt = reply.u32(opcode).position;
    compound.place = place;
    await compound.step();
    try {
      if (opcode === OP_ILLEGAL) throw new NfsError("OP_ILLEGAL");
      checkPlace(name, place, count);
      if (name === undefined) throw new NfsError("NOTSUPP");
      authorize(compound, name);
      await OPERATIONS[name](compound, args, reply.u32(NFS4_OK));
      const { sequence } = compound;
      if (sequence !== null)
        checkResponse(sequence.session.limits, sequence.cachesThis, compound.lengthOf(reply));
      meter.count("nfs_operations", 1, { operation: name, status: "OK" });
    } catch (thrown) {
      const { status, body } = errorOf(compound, name, thrown);
      meter.count("nfs_operations", 1, { operation: name ?? "unknown", status });
      reply.cut(resultAt);
      reply.u32(Status[status]).patch(statusAt, Status[status]);
      body?.(reply);
      // Its result has a bitmap, whatever the status.
      if (name === "SETATTR") reply.u32(0);
      return;
    }
  }
}

function checkPlace(name: OpName | undefined, place: number, count: number): void {
  if (count > limits.nfsOperationsMax) throw new NfsError("TOO_MANY_OPS");
  if (place > 0 && name === "SEQUENCE") throw new NfsError("SEQUENCE_POS");
  if (place > 0 || name === "SEQUENCE") return;
  if (!SESSIONLESS.has(name)) throw new NfsError("OP_NOT_IN_SESSION");
  if (count > 1) throw new NfsError("NOT_ONLY_OP");
}

/** By the operation's row in the authorization table, and the current permissions. */
function authorize(compound: Compound, name: OpName): void {
  const who = whoMay(NFS_OPERATIONS, name);
  if (who === "client") return;
  if (who === "writer" && compound.sequence?.attempt === "retry") throw new NfsError("RETRY_UNCACHED_REP");
  const { file, server, connection } = compound;
  if (file === PSEUDO_ROOT && who === "reader") return;
  if (file === PSEUDO_ROOT) throw new NfsError("ROFS");
  const { share, principal } = file.export;
  const readOnly = isReadOnly(file);
  const right = server.node.rightOf(principal, share);
  if ((who === "reader" && right !== "none") || (who === "writer" && right === "write" && !readOnly)) return;
  const action = name.toLowerCase().replace("_", "-");
  const { address } = connection;
  const { uid } = authSysOn(file.export, compound.credential);
  server.runtime.audit?.note({
    protocol: "nfs",
    user: principal,
    uid,
    address,
    action,
    share,
    result: "refused",
  });
  throw new NfsError(readOnly && right !== "none" ? "ROFS" : "ACCESS");
}

function errorOf({ server, connection }: Compound, name: OpName | undefined, thrown: unknown): NfsError {
  if (thrown instanceof Unanswered) throw thrown;
  const error = nfsErrorOf(thrown, name && STATUSES[name]);
  if (error !== null) return error;
  const fields = { address: connection.address, operation: name, error: (thrown as Error).stack };
  server.runtime.log.error(fields, "internal error");
  return new NfsError("SERVERFAULT");
}
