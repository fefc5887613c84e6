/** What the entries of a share's `nfs` mean, and which of them are likely mistakes. */
import type { Identity } from "../../auth/identity.js";
import type { User } from "../../auth/users/users-file.js";
import { NFS_SYS } from "../../wire/caller.js";
import type { ExportEntry } from "../../wire/export-entries.js";
import { Networks, parseNetwork } from "../../wire/networks.js";
import { listText } from "../../wire/typed-values.js";
import { ANONYMOUS } from "../principals.js";
import type { Share } from "./share-catalog.js";
import { rightsOf } from "./share-settings.js";
import { type Condition, lineOf, shareCondition } from "../../wire/conditions.js";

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

/** A line for each export, and each entry of `networks`, that does not do what it seems to. */
export function exportConditions(
  { shares, nfs }: { readonly shares: readonly Share[]; readonly nfs?: object | undefined },
  users: ExportUsers | null,
): Condition[] {
  return shares.flatMap((share) => {
    const exports = share.nfs ?? [];
    const doubts = exports.flatMap((each, i) => {
      const why =
        shadowOf(each, exports.slice(0, i)) ||
        singleHostDoubt(each.from) ||
        outsideDoubt(share, each) ||
        (each.as === undefined
          ? authSysDoubt(share, each)
          : users
            ? accountDoubt(share, each.as, users)
            : "");
      return why === "" ? [] : [`the NFS export to ${each.from} ${why}`];
    });
    for (const network of share.networks ?? [])
      if (singleHostDoubt(network) !== "") doubts.push(`${network} in networks ${singleHostDoubt(network)}`);
    if (exports.length > 0 && nfs === undefined)
      doubts.push("it has NFS exports, and nfs.listen is not set (holdfast up sets it with --nfs)");
    return doubts.map((doubt) => shareCondition("EXPORT_DOUBTFUL", share.name, doubt));
  });
}

/** The same as lines, for commands that check a configuration. */
export function exportWarnings(...checked: Parameters<typeof exportConditions>): string[] {
  return exportConditions(...checked).map(lineOf);
}

/** Whether all addresses of one network are in another. */
function isPartOf(inner: string, outer: string): boolean {
  const hostBits = (text: string) => (text.includes(":") ? 128 : 32) - (parseNetwork(text)?.bits ?? 0);
  return (
    hostBits(inner) <= hostBits(outer) && new Networks([outer]).includes(parseNetwork(inner)?.address ?? "")
  );
}

function shadowOf({ from }: ExportEntry, earlier: readonly ExportEntry[]): string {
  const wider = earlier.find((each) => isPartOf(from, each.from));
  return wider === undefined ? "" : `is never used: ${wider.from} comes first`;
}

/** An address that ends in zero may be a host's, but is more often a network without its prefix length. */
function singleHostDoubt(address: string): string {
  if (address === "0.0.0.0" || address === "::") return `matches no client: write ${address}/0 for all`;
  if (!/(\.0|::)$/.test(address)) return "";
  const [network, host] = address.includes(":") ? [64, 128] : [24, 32];
  return `means one host: write for example ${address}/${network} for a network, or ${address}/${host} for that host`;
}

/** An export to all stands for two, of which `networks` may well admit one. */
function outsideDoubt({ networks }: Share, { from }: ExportEntry): string {
  if (networks === undefined || (from.endsWith("/0") && networks.length > 0)) return "";
  if (networks.some((network) => isPartOf(from, network) || isPartOf(network, from))) return "";
  return `serves nobody: it is outside the share's networks (${listText(networks)})`;
}

function authSysDoubt({ modes, users, writers }: Share, { readOnly }: ExportEntry): string {
  if (!modes) return "serves nobody until modes is in effect";
  if (users?.includes(NFS_SYS) === false) return `serves nobody: ${NFS_SYS} is not among the share's users`;
  return !readOnly && writers?.includes(NFS_SYS) === false
    ? `is read-only: ${NFS_SYS} is not among the share's writers`
    : "";
}

function accountDoubt(share: Share, as: string, users: ExportUsers): string {
  const principal = principalOfAccount(as, users.find);
  if (principal === null) return `serves nobody: ${as} is disabled, or not in ${users.source}`;
  const right = rightsOf([share])?.(users.identityOf(principal), share.name);
  return right === "none" ? `serves nobody: ${as} is not among the share's users` : "";
}
