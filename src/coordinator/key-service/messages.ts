/** Between the messages of keys.proto and those of the state. */
import { status } from "@grpc/grpc-js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { retryable, toFailure } from "../../wire/grpc-errors.js";
import type { v1 } from "../../wire/index.js";
import { asBuffer } from "../../wire/same-bytes.js";

/** One incarnation of a server, as commands name it. */
export interface Server {
  readonly node: string;
  readonly nodeIncarnation: number;
}

const NOT_YOURS: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.NOT_OWNER,
  ErrorCode.STALE_EPOCH,
  ErrorCode.UNKNOWN_KEY,
  ErrorCode.SEQUENCE_MISORDERED,
]);

export function isOwner({ node, nodeIncarnation }: Server, key: v1.IResumeKeyRecord | undefined): boolean {
  return key?.owner === node && key.ownerIncarnation === nodeIncarnation;
}

/** The command of a request on a key; null for any other request. */
export function commandOf(request: v1.KeysRequest, { node, nodeIncarnation }: Server): v1.ICommand | null {
  const { number: sequence, claim, update, letGo, delete: deleted } = request;
  const key = (update ?? claim ?? letGo ?? deleted)?.key ?? "";
  const epoch = (update ?? letGo ?? deleted)?.epoch ?? 0;
  if (update) {
    const [puts, deletes] = [(update.puts ?? []).map(stored), update.deletes ?? []];
    return { updateKey: { key, node, nodeIncarnation, epoch, puts, deletes, sequence } };
  }
  if (claim) return { claimKey: { key, node, nodeIncarnation, ttlMs: claim.ttlMs ?? 0, sequence } };
  if (letGo) return { handOverKey: { key, node, nodeIncarnation, epoch, sequence } };
  return deleted ? { releaseKey: { key, node, nodeIncarnation, epoch, sequence } } : null;
}

function stored({ name = null, data = null, json, ttlMs = null }: v1.IEntry): v1.IKeyEntry {
  return typeof json === "string"
    ? { name, value: Buffer.from(json), json: true, ttlMs }
    : { name, value: data, ttlMs };
}

/** `found`: the response to a query for the key and a page of its entries. */
export function claimReply(request: v1.IClaimRequest, found: v1.IStateAnswer): v1.IKeysReply {
  const { key, epoch = 0, state } = found.keys?.[0] ?? {};
  const failure = (code: ErrorCode, text: string, next: string) => ({
    failure: toFailure(new HoldfastError(code, `resume key "${key}" ${text}`, { next })),
  });
  // To serve it from its entries alone would repeat a request, or start from nothing.
  if (state?.length || found.effects?.length)
    return failure(
      ErrorCode.PRECONDITION_FAILED,
      "has a state or an intent of the library's once() or store(), and Keys shows only entries",
      "give the servers that use those a group of their own",
    );
  if (found.nextEntry && typeof request.page !== "string")
    return failure(ErrorCode.LIMIT_EXCEEDED, "has more entries than one reply takes", "claim it with `page`");
  return { claim: { epoch, entries: (found.entries ?? []).map(shown), nextPage: found.nextEntry ?? "" } };
}

function shown({ name = null, value, json, ttlMs = null }: v1.IKeyEntry): v1.IEntry {
  const data = asBuffer(value ?? new Uint8Array(0));
  return json ? { name, json: data.toString(), ttlMs } : { name, data, ttlMs };
}

export function failureOf(detail: v1.IErrorDetail, server: Server): v1.IKeysFailure {
  const error = HoldfastError.fromDetail(detail);
  const failure = toFailure(retryable(error));
  if (!NOT_YOURS.has(error.code)) return failure;
  const ownerAddress = detail.owner?.node === server.node ? "" : (detail.owner?.grpcAddress ?? "");
  return { ...failure, code: status.ABORTED, ownerAddress };
}
