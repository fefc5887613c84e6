/** What the entries of a share's `nfs` mean, and which of them are likely mistakes. */
import type { Identity } from "../../auth/identity.js";
import type { User } from "../../auth/users/users-file.js";
import { Networks, parseNetwork } from "../../wire/networks.js";
import type { NfsExport } from "../../wire/typed-values.js";
import { ANONYMOUS } from "../principals.js";
import type { Share } from "./share-catalog.js";
import { rightsOf } from "./share-settings.js";

type FindUser = (name: string) => User | null;

/** The local users, where they are known. */
export interface ExportUsers {
  readonly find: FindUser;
  identityOf(principal: string): Identity;
  /** Where they were looked for, such as "the users file". */
  readonly source: string;
}

/** Null for a user who is missing or disabled: no login would notice that. */
export function principalOfAccount(account: string, find: FindUser): string | null {
  if (account === ANONYMOUS) return account;
  const user = find(account.slice("user:".length));
  return user && (user.ntHash || user.password || user.tokens.length > 0) ? user.principal : null;
}

/** A line for each export that does not do what it seems to. */
export function exportWarnings(
  { shares, nfs }: { readonly shares: readonly Share[]; readonly nfs?: object | undefined },
  users: ExportUsers | null,
): string[] {
  return shares.flatMap((share) => {
    const exports = share.nfs ?? [];
    const doubts = exports.flatMap((each, i) => {
      const why = shadowOf(each, exports.slice(0, i)) || (users ? accountDoubt(share, each, users) : "");
      return why === "" ? [] : [`the NFS export to ${each.from} ${why}`];
    });
    if (exports.length > 0 && nfs === undefined) doubts.push("it has NFS exports, and nfs.listen is not set");
    return doubts.map((doubt) => `share ${share.name}: ${doubt}`);
  });
}

function shadowOf({ from }: NfsExport, earlier: readonly NfsExport[]): string {
  const { address = "", bits = 0 } = parseNetwork(from) ?? {};
  const wider = earlier.find(
    (each) =>
      each.from.includes(":") === from.includes(":") &&
      (parseNetwork(each.from)?.bits ?? 0) <= bits &&
      new Networks([each.from]).includes(address),
  );
  return wider === undefined ? "" : `is never used: ${wider.from} comes first`;
}

function accountDoubt(share: Share, { as }: NfsExport, users: ExportUsers): string {
  const principal = principalOfAccount(as, users.find);
  if (principal === null) return `serves nobody: ${as} is disabled, or not in ${users.source}`;
  const right = rightsOf([share])?.(users.identityOf(principal), share.name);
  return right === "none" ? `serves nobody: ${as} is not among the share's users` : "";
}
