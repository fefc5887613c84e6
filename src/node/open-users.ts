import { chmodSync, statSync } from "node:fs";
import { join } from "node:path";
import { Domain, type DomainSettings } from "../auth/domain/domain.js";
import type { HostIds } from "../auth/host/host-ids.js";
import { Users } from "../auth/users/users.js";
import type { Replica } from "../replica/api.js";
import type { Log, Runtime } from "../runtime/api.js";
import { EventKind } from "../state/index.js";
import { HoldfastError } from "../wire/errors.js";
import { type NodeConfig, unguardedAddress } from "./config.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";
import { quoted } from "../wire/shell.js";

/** The users, with those of the file that the configuration names. Throws NodeExitError when that cannot be used. */
export async function openUsers(config: NodeConfig, runtime: Runtime): Promise<Users> {
  try {
    return await Users.open(config.users, runtime);
  } catch (thrown) {
    const error = HoldfastError.from(thrown);
    throw new NodeExitError(NODE_EXIT.usage, error.message, error.extras.next ?? "fix it", error);
  }
}

/** Undefined without the section `domain`. */
export function domainSettings({ domain, smb, dav }: NodeConfig): DomainSettings | undefined {
  return (
    domain && { ...domain, services: [...(smb ? ["cifs" as const] : []), ...(dav ? ["HTTP" as const] : [])] }
  );
}

/** The domain of the configuration, if any. What is wrong with it does not stop the node. */
export async function openDomain(
  config: NodeConfig,
  runtime: Runtime,
  hostIds?: HostIds,
): Promise<Domain | undefined> {
  const settings = domainSettings(config);
  return settings && Domain.open(settings, runtime, hostIds);
}

/** The store holds the users' hashes, and a data directory that an operator made may be open to all users of the host. */
export function closeStoreToOthers({ data }: NodeConfig, log: Log): void {
  const directory = join(data, "db");
  try {
    const { mode } = statSync(directory);
    if ((mode & 0o007) !== 0) chmodSync(directory, mode & 0o7770);
  } catch (error) {
    log.warn(
      { error: String(error), next: `chmod o-rwx ${quoted(directory)}` },
      "other users of this host may read the store",
    );
  }
}

/** Lets the users in the replicated state log in, as they are at each moment. */
export function followUsers(users: Users, replica: Pick<Replica, "state" | "onEvents" | "onResync">): void {
  const changed = () =>
    users.ofCluster({ user: (key) => replica.state.user(key), users: () => replica.state.users() });
  replica.onEvents((events) => {
    if (events.some(({ kind }) => kind === EventKind.user)) changed();
  });
  replica.onResync(changed);
  changed();
}

/** Why the users that the cluster has cannot log in here; empty when nothing is wrong. */
export function ignoredUsers(config: NodeConfig, state: Pick<Replica["state"], "users">): string {
  const address = unguardedAddress(config);
  const [some] = state.users();
  if (address === undefined || some === undefined) return "";
  return `the cluster's users cannot log in: without tls any client that reaches ${address} can read their hashes. Set tls and give them new passwords, or remove them`;
}
