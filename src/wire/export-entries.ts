/** The entries of a share's `nfs`, as people type them and as Holdfast prints them. `label` is the flag or field that an error names. */
import { ErrorCode, HoldfastError } from "./errors.js";
import { checkedNetworks, NOBODY_ID, posixIdOf, wordsOf } from "./typed-values.js";

export type Squash = "root" | "all" | "none";

/** NFS clients in the network `from` act as the account `as`, or without one as the uid and groups that they send. */
export interface ExportEntry {
  readonly from: string;
  readonly as?: string | undefined;
  readonly readOnly?: boolean | undefined;
  readonly squash?: Squash | undefined;
  readonly anonUid?: number | undefined;
  readonly anonGid?: number | undefined;
  readonly secure?: boolean | undefined;
}

const invalid = (message: string, next: string) =>
  new HoldfastError(ErrorCode.INVALID_ARGUMENT, message, { next });

/** An entry with every default filled in. */
export function withDefaults({ from, as, ...given }: ExportEntry) {
  return {
    from,
    as,
    readOnly: given.readOnly ?? false,
    squash: given.squash ?? "root",
    anonUid: given.anonUid ?? NOBODY_ID,
    anonGid: given.anonGid ?? NOBODY_ID,
    secure: given.secure ?? as === undefined,
  };
}

/** The one spelling that is stored and compared. Members of earlier releases know only `from` and `as`. */
export function withoutDefaults(entry: ExportEntry): ExportEntry {
  const { from, as } = entry;
  const defaults: Record<string, unknown> = withDefaults({ from, as });
  const set = Object.entries({ ...defaults, ...entry }).filter(
    ([field, value]) => value !== undefined && value !== defaults[field],
  );
  return { from, ...(as !== undefined && { as }), ...Object.fromEntries(set) };
}

/** An export's account can only be a user, so its name is enough. */
export function accountOf(word: string): string {
  const text = word.trim();
  return text === "" || text === "anonymous" || text.includes(":") ? text : `user:${text}`;
}

/** Why an export cannot have this account; empty if it can. NFS has no logon, at which a domain would tell an account's groups. */
export function accountProblem(account: string): string {
  if (account.startsWith("group:")) return "one account, not a group: write user:NAME";
  if (/^sid:|[\\@]/.test(account))
    return "a local user, as user:NAME: NFS has no logon that tells the groups of a domain's account";
  return /^(user:[^\s:]([^:]*[^\s:])?|anonymous)$/.test(account) ? "" : "user:NAME, or anonymous";
}

/** The exports that one row of a form stands for. Its other fields are kept. */
export function exportsOfRow(row: ExportEntry, label: string): ExportEntry[] {
  const networks = checkedNetworks(row.from, label);
  const as = row.as === undefined ? undefined : accountOf(row.as);
  if (as === "") throw invalid(`${label}: ${row.from.trim()} has no account`, "name a user, or anonymous");
  const problem = as === undefined ? "" : accountProblem(as);
  if (problem !== "")
    throw invalid(`${label}: ${JSON.stringify(row.as)} cannot be an export's account`, `name ${problem}`);
  return networks.map((from) => withoutDefaults({ ...row, from, as }));
}

/** The switches of exports(5) that an entry expresses. The first of each pair is the default there. */
const SWITCHES = [
  ["ro", "rw"],
  ["root_squash", "no_root_squash"],
  ["no_all_squash", "all_squash"],
  ["secure", "insecure"],
] as const;

/** Marks the root of NFS 4. exportfs reads numbers as C does. */
export const ROOT_FSID = /^fsid=((0[xX])?0+|root)$/;

/** Options that ask for what Holdfast does anyway, or allow a shortcut that it need not take. */
const SATISFIED =
  /^(a?sync|(no_)?wdelay|(no_)?subtree_check|hide|nocrossmnt|(in)?secure_locks|(no_)?auth_nlm|no_acl|no_pnfs|nordirplus|sec=sys|xprtsec=none|fsid=(0[xX][\da-fA-F]+|[\da-fA-F:-]+))$/;

const UNSUPPORTED: readonly (readonly [RegExp, string])[] = [
  [/^sec=/, "Holdfast's NFS has only sec=sys, and no Kerberos"],
  [/^xprtsec=/, "Holdfast's NFS has no TLS"],
  [ROOT_FSID, "the root of the server is the list of its shares"],
  [/^(crossmnt|nohide)$/, "a share is one file system"],
  [/^(mp|mountpoint)(=|$)/, "a share is withheld by itself while its storage is missing"],
  [/^((refer|replicas|reexport)=|(pnfs|security_label|acl)$)/, "Holdfast does not have that feature"],
];

/** Why an option of exports(5) cannot be honoured; empty if it can. */
export function optionProblem(option: string): string {
  const isSwitch = SWITCHES.some((pair) => pair.some((name) => name === option));
  if (isSwitch || /^anon[ug]id=/.test(option) || (SATISFIED.test(option) && !ROOT_FSID.test(option)))
    return "";
  return UNSUPPORTED.find(([names]) => names.test(option))?.[1] ?? "there is no such option";
}

/** What options of exports(5) mean there: the last of two counts, and an export is read-only without `rw`. */
export function fieldsOfOptions(options: readonly string[], label: string): Omit<ExportEntry, "from" | "as"> {
  const [rw, noRootSquash, allSquash, insecure] = SWITCHES.map(
    ([off, on]) => options.lastIndexOf(on) > options.lastIndexOf(off),
  );
  const id = (name: string) => {
    const text = options.findLast((option) => option.startsWith(`${name}=`))?.slice(name.length + 1);
    // Older systems write nobody as -2.
    return text === undefined
      ? undefined
      : posixIdOf(text === "-2" ? String(2 ** 32 - 2) : text, `${label}: ${name}`);
  };
  return {
    readOnly: !rw,
    squash: allSquash ? "all" : noRootSquash ? "none" : "root",
    anonUid: id("anonuid"),
    anonGid: id("anongid"),
    secure: !insecure,
  };
}

const NETWORK_AND_OPTIONS = /^([^\s,=()]+)(?:\s*\(([^()]*)\))?(?:(\s*=\s*)|[\s,]+|$)/;
/** A user's name may have commas and spaces in it, so they end it only before what begins an export. */
const AFTER_ACCOUNT =
  /(?<![\s,])[\s,]+(?=[^\s,=()]+\s*(?:\([^()]*\)\s*)?=|\d+\.\d+\.\d+\.\d+|[\d.]*\*|\[?[\da-f]*:[\da-f]*:|$)|$/i;

/** `NETWORK`, `NETWORK(OPTIONS)` as in exports(5), or either with `=ACCOUNT`. Several are separated by commas or spaces. */
export function exportsOf(text: string, label: string): ExportEntry[] {
  if (/^(-|none)$/.test(text.trim())) return [];
  const entries: ExportEntry[] = [];
  for (let rest = text.trim(); (rest = rest.replace(/^[\s,]+/, "")) !== ""; ) {
    const [head = "", from, options, equals] = NETWORK_AND_OPTIONS.exec(rest) ?? [];
    if (from === undefined)
      throw invalid(
        `${label}: ${JSON.stringify(rest)} is not NETWORK, NETWORK(OPTIONS) or NETWORK=ACCOUNT`,
        "write for example '192.0.2.0/24(rw,no_root_squash)', or 192.0.2.0/24=user:anna",
      );
    rest = rest.slice(head.length);
    const as = equals && rest.slice(0, rest.search(AFTER_ACCOUNT));
    rest = rest.slice(as?.length);
    const fields = options === undefined ? {} : typedFields(options, as !== undefined, label);
    entries.push(...exportsOfRow({ from, as, ...fields }, label));
  }
  return entries;
}

function typedFields(text: string, hasAccount: boolean, label: string): Omit<ExportEntry, "from" | "as"> {
  const options = wordsOf(
    text
      .split("=")
      .map((part) => part.trim())
      .join("="),
  );
  for (const option of options) {
    const isForIds = hasAccount && /squash$|^anon/.test(option);
    const problem = optionProblem(option) || (isForIds ? "all its clients act as its account" : "");
    if (problem !== "")
      throw invalid(
        `${label}: an export cannot have ${option}: ${problem}`,
        "remove it; docs/operating/shares.md lists the options",
      );
  }
  const both = SWITCHES.find((pair) => pair.every((name) => options.includes(name)));
  if (both) throw invalid(`${label}: (${options.join(",")}) has both ${both.join(" and ")}`, "remove one");
  return fieldsOfOptions(hasAccount ? ["rw", "insecure", ...options] : options, label);
}

/** The reverse of `exportsOf`. */
export function exportText(entry: ExportEntry): string {
  const { from, as, readOnly, squash, anonUid, anonGid, secure } = withoutDefaults(entry);
  const options = [
    readOnly ? "ro" : as === undefined && "rw",
    squash !== undefined && (squash === "all" ? "all_squash" : "no_root_squash"),
    anonUid !== undefined && `anonuid=${anonUid}`,
    anonGid !== undefined && `anongid=${anonGid}`,
    secure !== undefined && (secure ? "secure" : "insecure"),
  ].filter((option) => option !== false);
  return `${from}${options.length > 0 ? `(${options.join(",")})` : ""}${as === undefined ? "" : `=${as}`}`;
}
