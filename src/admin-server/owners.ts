import type { ClusterAccounts } from "../auth/accounts.js";
import type { Clock } from "../runtime/api.js";
import type { v1 } from "../wire/index.js";

/** Each lookup may start a program, which hangs while the name service does. The remaining names are unknown then. */
const LOOKUPS_MS = 2_000;

/** Admin.LookUpOwners. */
export async function lookUpOwners(
  accounts: Pick<ClusterAccounts, "lookupOwner">,
  clock: Clock,
  { users, groups }: v1.ILookUpOwnersRequest,
): Promise<v1.ILookUpOwnersReply> {
  const untilMs = clock.monotonicMs() + LOOKUPS_MS;
  const lookUp = async (kind: "user" | "group", keys: readonly string[]) => {
    const found: v1.IOwner[] = [];
    for (const key of keys) {
      const owner = clock.monotonicMs() < untilMs ? await accounts.lookupOwner(kind, key) : null;
      if (owner !== null) found.push(owner);
    }
    return found;
  };
  const found = await Promise.all([lookUp("user", users ?? []), lookUp("group", groups ?? [])]);
  return { users: found[0], groups: found[1] };
}
