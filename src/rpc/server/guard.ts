import type { Metadata } from "@grpc/grpc-js";
import { type Policy, Subject } from "../../access/subject.js";
import { RPCS, type Who, whoMay } from "../../access/table.js";
import type { Runtime } from "../../runtime/api.js";
import type { AuditEntry } from "../../runtime/audit.js";
import { provenName } from "../../wire/caller.js";
import { ErrorCode, type HoldfastError } from "../../wire/errors.js";
import { hex } from "../../wire/format.js";
import { fromServiceError, toServiceError } from "../../wire/grpc-errors.js";
import type { Ending, Method } from "./exchange.js";

/** What the guard needs of a call, unary or streaming. */
interface Call {
  subject?: Subject;
  readonly request?: unknown;
  readonly metadata: Metadata;
  getPeer(): string;
  emit(event: "error", error: Ending): void;
  once(event: "cancelled", listener: () => void): void;
}

type Respond = Parameters<Method["handle"]>[1];

/** Checks each RPC against its row in the authorization table, and audits what operators do. */
export class RpcGuard {
  /** Streams that not every client may use. */
  private readonly restricted = new Map<Call, () => HoldfastError | null>();
  private lastPeerRejection = "";

  constructor(
    private readonly policy: Policy,
    private readonly runtime: Pick<Runtime, "log" | "audit">,
    /** Whether a node's console makes this call. It notes the action itself, under the user who signed in. */
    private readonly isOfConsole: (call: Call) => boolean = () => false,
  ) {}

  serve(path: string, handle: Method["handle"], served: unknown, respond: Respond): void {
    const call = served as Call;
    const [, service = "", method = ""] = path.split("/");
    const who = whoMay(RPCS[service], method);
    const audit = isProbe(method, call.request) ? undefined : this.runtime.audit;
    const subject = new Subject(provenName(call), call.getPeer(), this.policy, audit);
    call.subject = subject;
    if (subject.proven && !subject.is("peer")) this.policy.sawCertificate?.(subject.proven);
    const rejection = subject.refusal(who, method);
    if (rejection !== null) return this.reject(who, rejection, call, respond);
    if (who !== "operator" || (respond !== undefined && this.isOfConsole(call))) return handle(call, respond);
    const note = (error?: Ending | null) => audit?.note(entryOf(subject, method, call.request, error));
    if (respond !== undefined)
      return handle(call, (error, reply) => {
        note(error);
        respond(error, reply);
      });
    // Data leaves from here on, however the stream ends.
    note();
    this.restricted.set(call, () => subject.refusal(who, method));
    call.once("cancelled", () => this.restricted.delete(call));
    handle(call);
  }

  /** The policy has changed: ends the streams of callers that are operators no more. */
  recheck(): void {
    for (const [call, currentRejection] of this.restricted) {
      const rejection = currentRejection();
      if (rejection === null) continue;
      this.restricted.delete(call);
      call.emit("error", toServiceError(rejection));
    }
  }

  private reject(who: Who, rejection: HoldfastError, call: Call, respond: Respond): void {
    // A rejected peer retries ten times a second.
    if (who === "peer" && rejection.message !== this.lastPeerRejection) {
      this.lastPeerRejection = rejection.message;
      this.runtime.log.warn(
        { peerAddress: call.getPeer(), reason: rejection.message },
        "rejected a peer link",
      );
    }
    if (respond === undefined) call.emit("error", toServiceError(rejection));
    else respond(toServiceError(rejection));
  }
}

/** An open console asks again and again whether it is an operator, by a transfer of nothing. That is no action. */
function isProbe(method: string, request: unknown): boolean {
  return method === "Transfer" && Object.keys(detailsOf(request as Record<string, unknown>)).length === 0;
}

function entryOf(subject: Subject, action: string, request: unknown, ending?: Ending | null): AuditEntry {
  const { principal: user, address } = subject;
  const details = detailsOf(request as Record<string, unknown>);
  return { protocol: "grpc", user, address, action, details, ...resultOf(ending) };
}

function resultOf(ending: Ending | null | undefined): Pick<AuditEntry, "result" | "error"> {
  if (!ending) return { result: "ok" };
  const { code, message } = fromServiceError(ending as Parameters<typeof fromServiceError>[0]);
  const isUnknown = code === ErrorCode.OUTCOME_UNKNOWN || code === ErrorCode.DEADLINE_EXCEEDED;
  return { result: isUnknown ? "unknown" : "failed", error: message };
}

/** Named one by one, since a request may hold password hashes. */
const DETAILS = [
  "action",
  "name",
  "node",
  "to",
  "share",
  "settings",
  "path",
  "acls",
  "checkOnly",
  "id",
  "sessionId",
  "handleId",
  "key",
  "cordoned",
  "draining",
  "drain",
  "force",
  "now",
  "forMs",
  "reason",
  "requestedBy",
];

function detailsOf(request: Record<string, unknown>): Record<string, string> {
  const member = request["member"] as { name?: string } | null | undefined;
  const details: Record<string, string> = member?.name ? { member: member.name } : {};
  for (const field of DETAILS) {
    const value = request[field] as string | number | bigint | boolean | Uint8Array | undefined;
    const text = value instanceof Uint8Array ? hex(value) : value ? String(value) : "";
    if (text !== "") details[field] = text;
  }
  return details;
}
