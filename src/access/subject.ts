import type { Audit } from "../runtime/audit.js";
import { provenName } from "../wire/caller.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { privateNames } from "../wire/group-names.js";
import type { v1 } from "../wire/index.js";
import { ipOfGrpcPeer } from "../wire/networks.js";
import { groupOf } from "../wire/server-record.js";
import type { Exposure } from "./exposure.js";
import { KeyGroups } from "./key-groups.js";
import type { Who } from "./table.js";

/** Who is who, at this moment. It is asked at each call, so that a change needs no restart. */
export interface Policy {
  isMember(name: string): boolean;
  /** Named in this node's `cluster.members`. */
  isConfigured(name: string): boolean;
  /** `tls.sharedName` */
  readonly sharedName?: string | undefined;
  isOperator(name: string): boolean;
  /** False too for a share that this node has no rules of. */
  mayUse(principal: string, share: string): boolean;
  /** Whether the share has `acls` or `modes`. */
  hasFilePermissions?(share: string): boolean;
  exposureOf?(share: string): Exposure | undefined;
  /** `tls.keyGroups`: the certificates that a group of file servers admits, besides the one that has its name. */
  keyGroups?(): Readonly<Record<string, readonly string[]>> | undefined;
  node?(name: string): v1.INodeRecord | undefined;
  /** Whether the cluster has seen a certificate or a server of this group. */
  hasGroup?(name: string): boolean;
  ownerOfKey?(key: string): v1.INodeRecord | undefined;
  /** Called with the name in the certificate of each call. */
  sawCertificate?(name: string): void;
}

type Details = Readonly<Record<string, string>>;

/** Whether a certificate with this common name is a member's. */
export function isOfMember(policy: Pick<Policy, "isMember" | "sharedName">, proven: string): boolean {
  return policy.sharedName === undefined ? policy.isMember(proven) : proven === policy.sharedName;
}

/** The caller of an RPC. */
export class Subject {
  constructor(
    /** The name in its certificate. Null without TLS, where every caller counts as a member. */
    readonly proven: string | null,
    readonly address: string,
    private readonly policy: Policy,
    private readonly audit?: Audit,
  ) {}

  get principal(): string {
    return this.proven ?? "anonymous";
  }

  is(who: Who): boolean {
    const { proven, policy } = this;
    if (who === "anybody" || who === "client") return true;
    if (who !== "operator" && who !== "member" && who !== "peer") return false;
    if (proven === null || isOfMember(policy, proven)) return true;
    if (who === "operator") return policy.isOperator(proven);
    return who === "peer" && policy.sharedName === undefined && policy.isConfigured(proven);
  }

  /** Operators see all shares: they close what is open there, and a snapshot has it all. */
  sees(share: string): boolean {
    if (this.is("operator")) return true;
    const { policy, address, proven } = this;
    const exposure = policy.exposureOf?.(share);
    const rejection = exposure?.rejection({ address: ipOfGrpcPeer(address), encrypted: proven !== null });
    return !rejection && policy.mayUse(this.principal, share);
  }

  /** The same for what would tell the caller that the share exists. */
  lists(share: string): boolean {
    return this.is("operator") || (this.sees(share) && !this.policy.exposureOf?.(share)?.hidden);
  }

  /** What others have open may be in a directory whose ACL or mode keeps the caller out, or in a hidden share. */
  seesPaths(share: string): boolean {
    return this.is("operator") || (this.lists(share) && !this.policy.hasFilePermissions?.(share));
  }

  get groups(): KeyGroups {
    return new KeyGroups(this.principal, () => this.is("operator"), this.policy);
  }

  /** Why it may not take or observe the lock with this plain name; null when it may. */
  lockRefusal(action: string, name: string): HoldfastError | null {
    return this.nameRefusal(this.groups.closes(name), action, { lock: name });
  }

  /** The same for a resume key. One that the caller's group had before another group owned its name stays open to it. */
  keyRefusal(action: string, key: string): HoldfastError | null {
    const { groups, policy } = this;
    const group = groups.closes(key);
    const owner = group === undefined ? undefined : policy.ownerOfKey?.(key);
    if (owner !== undefined && groups.admits(groupOf(owner))) return null;
    return this.nameRefusal(group, action, { key });
  }

  private nameRefusal(group: string | undefined, action: string, details: Details): HoldfastError | null {
    if (group === undefined) return null;
    const error = HoldfastError.fromDetail(privateNames(group));
    this.refused(action, error.message, details);
    return error;
  }

  /** The record of a file server or of one of our nodes, as this node has it. */
  node(name: string): v1.INodeRecord | undefined {
    return this.policy.node?.(name);
  }

  /** True for the name of a member, also of one that has yet to join. */
  isMemberName(name: string): boolean {
    return this.policy.isMember(name) || this.policy.isConfigured(name);
  }

  /** Whether its certificate is that of the member with this name. */
  isMemberNamed(name: string): boolean {
    return this.proven === (this.policy.sharedName ?? name);
  }

  /** Why it may not use `what`, which is for `who`; null when it may. */
  refusal(who: Who, what: string): HoldfastError | null {
    if (this.is(who)) return null;
    const error = rejectionOf(who, what, JSON.stringify(this.principal));
    this.refused(what, error.message);
    return error;
  }

  /** For the audit log. */
  refused(action: string, error: string, details?: Details): void {
    const { principal: user, address } = this;
    this.audit?.note({
      protocol: "grpc",
      user,
      address,
      action,
      ...(details && { details }),
      result: "refused",
      error,
    });
  }
}

function rejectionOf(who: Who, what: string, name: string): HoldfastError {
  // On a Raft link, PERMISSION_DENIED means that the node's disk is rejected, and ends it. A new member may only be unknown here yet.
  const code = who === "peer" ? ErrorCode.ACCESS_DENIED : ErrorCode.PERMISSION_DENIED;
  const denied = (text: string, next: string) => new HoldfastError(code, `${what} ${text}`, { next });
  if (who === "operator")
    return denied(
      `is for operators, and the certificate of ${name} is not an operator's`,
      "give an operator's certificate with --tls-cert and --tls-key, or add the name to tls.operators of every node",
    );
  if (who === "member" || who === "peer")
    return denied(
      `is for the nodes of the cluster, and the certificate is ${name}'s`,
      "holdfast members lists them; docs/coding/resume-keys-reference.md has the calls for other file servers",
    );
  return denied(
    "is not a call for clients or file servers",
    "docs/reference/access.md says who may use what",
  );
}

const NOBODY: Policy = {
  isMember: () => false,
  isConfigured: () => false,
  isOperator: () => false,
  mayUse: () => false,
};

/** The subject that the node's server has put on a call. At any other server a certificate has no rights. */
export function subjectOf(call: object): Subject {
  return (call as { subject?: Subject }).subject ?? new Subject(provenName(call), "", NOBODY);
}
