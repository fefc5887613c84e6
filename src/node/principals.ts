/** What the entries of lists of accounts mean: `users` and `writers` of shares, `domain.administrators`, and the operators. */
import { groupKey, type Membership, plainName, plainPrincipal } from "../auth/users/users-file.js";
import { NFS_SYS } from "../wire/caller.js";
import { parseSid } from "../wire/sid.js";
import { type Condition, condition, conditionIf, lineOf, ofShare } from "../wire/conditions.js";

/** The principal of every gRPC client where there is no `tls`. */
export const ANONYMOUS = "anonymous";

const BY_SID = "a domain's account by its SID, which `holdfast domain sid NAME` prints";

/** `OFFICE\anna` or `anna@office.test`. */
export const isQualified = (name: string): boolean => /[\\@]/.test(name);

/** The principal that an entry means. Beside a domain, a name with a domain must not pass for the local user of that name. */
export function principalOf(entry: string, hasDomain: boolean): string {
  if (entry.startsWith("cert:")) return entry.slice("cert:".length);
  return hasDomain && isQualified(entry) ? entry : plainPrincipal(entry);
}

/** Each entry stays as written too: a user may have been given just that principal. */
export function withPrincipals(entries: readonly string[], hasDomain: boolean): string[] {
  return [...new Set(entries.flatMap((entry) => [entry, principalOf(entry, hasDomain)]))];
}

/** An entry that may not mean the account that it seems to. */
export interface Doubt {
  readonly entry: string;
  /** Follows the entry. */
  readonly why: string;
  /** No account that is added later can make it right. A new list is rejected for that; one that is in use gets a warning. */
  readonly isWrong: boolean;
}

/** The local users, as far as they are known. */
export interface KnownUsers {
  readonly members: Iterable<Membership>;
  /** Where they were looked for, such as "the users file". */
  readonly source: string;
  /** `console.operators` may name a user that is yet to be made, as `init` does. */
  readonly awaitsOperators?: boolean;
}

type List = readonly string[] | undefined;

/** The lists of a configuration. */
export interface Lists {
  readonly shares: readonly { readonly name: string; readonly users?: List; readonly writers?: List }[];
  readonly tls?: { readonly operators?: List } | undefined;
  readonly domain?: { readonly administrators?: List } | undefined;
  readonly console?: { readonly operators: List } | undefined;
}

/** Judges entries by the accounts that there are. */
export class AccountCheck {
  private readonly users = new Map<string, Membership>();
  private readonly principals = new Set<string>();
  private readonly groups = new Set<string>();

  constructor(
    private readonly config: Pick<Lists, "tls" | "domain">,
    private readonly known: KnownUsers | null,
  ) {
    for (const user of known?.members ?? []) {
      this.users.set(plainName(user.name), user);
      this.principals.add(user.principal);
      for (const { name } of user.groups ?? []) this.groups.add(groupKey(name));
    }
  }

  /** Of a list such as a share's `users`, after `withPrincipals`. */
  doubts(list: readonly string[]): Doubt[] {
    const entries = new Set(list);
    const hasDomain = this.config.domain !== undefined;
    const added = new Set(
      list.flatMap((entry) => [principalOf(entry, hasDomain)].filter((each) => each !== entry)),
    );
    return [...entries].flatMap((entry) => {
      if (entry === NFS_SYS || added.has(entry) || this.principals.has(entry)) return [];
      const doubt = this.doubtOf(entry, entries);
      return doubt === null ? [] : [{ entry, ...doubt }];
    });
  }

  /** Without `tls` a bare name can be no certificate's, so it stands for the user or group of that name. */
  completed(entry: string): string {
    if (this.config.tls || entry === ANONYMOUS || entry.includes(":") || isQualified(entry)) return entry;
    if (this.principals.has(entry)) return entry;
    const group = this.groups.has(groupKey(entry)) ? `group:${entry}` : entry;
    return this.users.get(plainName(entry))?.principal ?? group;
  }

  /** A condition for each doubtful entry in any list of a configuration. */
  conditions({ shares, tls, domain, console }: Lists): Condition[] {
    const lines = (where: string, list: readonly string[], subject = "") =>
      this.doubts(list).map(({ entry, why }) =>
        condition("ACCOUNT_DOUBTFUL", `${where}: ${entry} ${why}`, subject),
      );
    const misspelled = (where: string, list: readonly string[], why: (name: string) => string) =>
      list.flatMap((name) => conditionIf("ACCOUNT_DOUBTFUL", why(name) && `${where}: ${name} ${why(name)}`));
    return [
      ...shares.flatMap(({ name, users = [], writers = [] }) =>
        lines(`share ${name}`, [...users, ...writers], ofShare(name)),
      ),
      ...lines("domain.administrators", domain?.administrators ?? []),
      ...misspelled("console.operators", console?.operators ?? [], (name) => this.asConsoleOperator(name)),
      ...misspelled("tls.operators", tls?.operators ?? [], (name) =>
        /^(user|group|sid|cert):/.test(name)
          ? "is taken for a certificate's common name: write that name alone"
          : "",
      ),
    ];
  }

  /** The same as lines, for commands that check a configuration. */
  warnings(lists: Lists): string[] {
    return this.conditions(lists).map(lineOf);
  }

  private doubtOf(entry: string, list: ReadonlySet<string>): Omit<Doubt, "entry"> | null {
    const wrong = (why: string) => ({ why, isWrong: true });
    const [, kind = "", name = ""] = /^(?:(user|group|sid|cert):)?(.*)$/is.exec(entry) ?? [];
    const user = this.users.get(plainName(name));
    if (kind !== kind.toLowerCase()) return wrong(`names no account: write ${kind.toLowerCase()}:${name}`);
    if (name === "" || name !== name.trim())
      return wrong("names no account: write a name, without spaces around it");
    if (kind === "sid" || (kind === "group" && parseSid(name) !== null)) return null;
    if (kind === "group") return this.groups.has(groupKey(name)) ? null : this.unknown("has no member", true);
    if (kind === "user") {
      if (isQualified(name))
        return wrong(`has a domain in it: write user:${plainName(name)} for a local user, and ${BY_SID}`);
      if (this.principals.has(plainPrincipal(entry))) return null;
      return user
        ? wrong(`does not mean the user ${user.name}: write ${user.principal}`)
        : this.unknown("is not", true);
    }
    const { tls, domain } = this.config;
    if (kind === "") {
      if (/^[@+&]/.test(name)) return wrong(`names no group: write group:${name.replace(/^[@+&]+/, "")}`);
      if (parseSid(name) !== null) return wrong(`names no account: write sid:${name}`);
      if (name.includes("\\")) return wrong(`names no account: write ${BY_SID}`);
      if (tls === undefined ? name === ANONYMOUS : tls.operators?.includes(name)) return null;
      // With TLS it may be a certificate's name.
      const meant = (why: string) => ({
        why: tls ? `${why}, or cert:${name} for a certificate` : why,
        isWrong: !tls,
      });
      if (domain && name.includes("@")) return meant(`does not mean a user: write ${BY_SID}`);
      if (user && !(tls && list.has(user.principal)))
        return meant(`does not mean the user ${user.name}: write ${user.principal}`);
      if (this.groups.has(groupKey(name))) return meant(`does not mean the group: write group:${name}`);
    }
    return tls ? null : { why: "can only be the name of a certificate, and tls is not set", isWrong: false };
  }

  private asConsoleOperator(name: string): string {
    if (name.includes(":") || isQualified(name))
      return "is not a local user's name: write that alone, without a prefix or domain";
    return this.users.has(plainName(name)) || this.known?.awaitsOperators
      ? ""
      : (this.unknown("is not", false)?.why ?? "");
  }

  private unknown(what: string, mayBeOfDomain: boolean): Omit<Doubt, "entry"> | null {
    if (this.known === null) return null;
    const advice = mayBeOfDomain && this.config.domain ? `: write ${BY_SID}` : "";
    return { why: `${what} in ${this.known.source}${advice}`, isWrong: false };
  }
}
