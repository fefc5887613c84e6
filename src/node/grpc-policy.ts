import type { Policy } from "../access/subject.js";
import type { Replica } from "../replica/api.js";
import { BUILT_IN_SHARE } from "../wire/named-locks.js";
import type { NodeConfig } from "./config.js";
import type { Rights } from "./rights.js";

/** Who is who at this node. Without `tls.operators` every certificate is an operator's. */
export function policyOf(
  config: NodeConfig,
  replica: Pick<Replica, "state">,
  rights: Rights,
  sawCertificate: (name: string) => void,
): Policy {
  return {
    isMember(name) {
      for (const member of replica.state.members()) if (member.name === name) return true;
      return false;
    },
    isConfigured: (name) => config.cluster.members.some((member) => member.name === name),
    sharedName: config.tls?.sharedName,
    isOperator: (name) => rights.operators?.includes(name) ?? true,
    keyGroups: () => rights.keyGroups,
    node: (name) => replica.state.node(name),
    hasGroup: (name) => replica.state.hasGroup(name),
    ownerOfKey: (key) => replica.state.node(replica.state.key(key)?.owner ?? ""),
    sawCertificate,
    hasFilePermissions: (share) =>
      config.shares.some(({ name, acls, modes }) => name === share && (acls || modes)),
    exposureOf: (share) => rights.exposures?.get(share),
    mayUse: (principal, share) =>
      share === BUILT_IN_SHARE ||
      (config.shares.some(({ name }) => name === share) && rights.rightOf(principal, share) !== "none"),
  };
}
