/** A removed user's rights end with the user. A later user of the same name gets none of them. */
import { localSid } from "../auth/identity.js";
import { plainName, plainPrincipal, type User } from "../auth/users/users-file.js";
import type { StateView } from "../state/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";

type List = readonly string[] | undefined;

/** What a share's settings say about accounts. */
interface Grants {
  readonly users?: List;
  readonly writers?: List;
  readonly nfs?: readonly { readonly as?: string | undefined }[] | undefined;
}

/** The lists of a node's configuration file, which the cluster cannot change. */
export interface FileGrants {
  readonly shares: readonly (Grants & { readonly name: string })[];
  readonly consoleOperators: List;
  readonly administrators: List;
}

/** No user has a name with this character. */
const REMOVED = "#removed";

/** The shares whose definitions name a user, without the user. `others` are the users that stay. */
export function sharesWithout(
  state: StateView,
  user: User,
  others: readonly Pick<User, "principal">[],
): v1.IDefineShare[] {
  // Any other principal is a certificate's or a domain account's too, which keeps its rights.
  const isOwn =
    user.principal.startsWith("user:") && others.every(({ principal }) => principal !== user.principal);
  const without = (list: List) => list?.filter((entry) => !isOwn || !means(entry, user));
  return state.cluster().shares.flatMap(({ uid: _uid, fileIds: _fileIds, ...share }) => {
    const replaces = share.definition ?? "";
    const before = JSON.parse(replaces || "null") as Grants | null;
    if (before === null) return [];
    // The export stays, since its clients would otherwise get the next one that names their network.
    const nfs = before.nfs?.map((each) =>
      actsAs(each, user) ? { ...each, as: `${each.as}${REMOVED}` } : each,
    );
    const definition = JSON.stringify({
      ...before,
      users: without(before.users),
      writers: without(before.writers),
      nfs,
    });
    return definition === JSON.stringify(before) ? [] : [{ share: { ...share, definition }, replaces }];
  });
}

/**
 * A new user as it is stored. If the name had a user before, it gets a SID of its own, because ACLs on the storage have the
 * former one. Throws while the configuration file still gives that name a right.
 */
export function asSuccessor(state: StateView, user: User, file: FileGrants | undefined, node: string): User {
  const former = state.removedUser(plainName(user.name));
  if (former === undefined) return user;
  const places = file === undefined ? [] : placesOf(user, file);
  if (places.length > 0)
    throw new HoldfastError(
      ErrorCode.PRECONDITION_FAILED,
      `${user.name} would get the rights of the removed user of that name: the configuration file of ${node} has it in ${places.join(", ")}`,
      { next: "take the name out of each node's file first, or choose another name" },
    );
  if (user.sid !== undefined || !user.principal.startsWith("user:")) return user;
  const { clusterId } = state.cluster();
  return { ...user, sid: localSid(clusterId, `${user.principal}${REMOVED} ${former.changedRevision}`) };
}

function placesOf(user: User, { shares, consoleOperators = [], administrators }: FileGrants): string[] {
  const has = (list: List = []) => list.some((entry) => means(entry, user));
  return [
    ...shares
      .filter(
        ({ users, writers, nfs }) => has(users) || has(writers) || nfs?.some((each) => actsAs(each, user)),
      )
      .map(({ name }) => `share ${name}`),
    ...(consoleOperators.map(plainName).includes(plainName(user.name)) ? ["console.operators"] : []),
    ...(has(administrators) ? ["domain.administrators"] : []),
  ];
}

function means(entry: string, { principal }: User): boolean {
  return entry === principal || plainPrincipal(entry) === principal;
}

function actsAs({ as = "" }: { readonly as?: string | undefined }, { name }: User): boolean {
  return plainPrincipal(as) === `user:${plainName(name)}`;
}
