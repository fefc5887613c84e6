import { Control, type Descriptor, decodeDescriptor, encodeDescriptor, Part } from "../../acl/descriptor.js";
import { formatRights, NAMED_RIGHTS, parseRights } from "../../acl/rights.js";
import { scopeOf } from "../../acl/scope.js";
import type { Session } from "../../client/index.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { printable } from "../../wire/format.js";
import { parseSid } from "../../wire/sid.js";
import { type CliContext, usageError } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { type Column, isForPrograms, printListing } from "../output.js";
import { type AclEdit, editAcl, type Grant, isInherited } from "./acl-edit.js";
import { setAclOfTree } from "./acl-tree.js";
import { remote, withSession } from "./session.js";

/** Without any, the command only shows. */
export interface AclOptions {
  readonly owner?: string;
  readonly allow?: readonly string[];
  readonly deny?: readonly string[];
  readonly remove?: readonly string[];
  readonly inherit?: "on" | "off";
  readonly thisOnly?: boolean;
}

interface AceRow {
  readonly type: "allow" | "deny";
  readonly account: string;
  readonly sid: string;
  readonly rights: string;
  readonly appliesTo: string;
  readonly inherited: boolean;
}

const COLUMNS: readonly Column<AceRow>[] = [
  { title: "TYPE", show: (row) => row.type },
  { title: "ACCOUNT", long: true, show: (row) => row.account },
  { title: "RIGHTS", show: (row) => row.rights },
  { title: "APPLIES TO", show: (row) => row.appliesTo },
  { title: "INHERITED", show: (row) => row.inherited },
  { title: "SID", wide: true, show: (row) => row.sid },
];

/** `holdfast files acl share:/path`. */
export function acl(context: CliContext, given: string, options: AclOptions): Promise<number> {
  const file = remote(given)
    .replace(/:\/*/, ":/")
    .replace(/(?<!:)\/+$/, "");
  return withSession(context, async (session) => {
    const edit = await editOf(session, options);
    const owner = options.owner === undefined ? null : await sidOf(session, options.owner);
    const info = await session.stat(file);
    const directory = info.directory ?? false;
    // A link that is named is followed, and its target inherits from its own directory.
    const real = `${file.slice(0, file.indexOf(":"))}:/${(info.link ? info.realPath : info.path) ?? ""}`;
    const edited = async (wanted: AclEdit) => {
      const inherits = wanted.inherits && !real.endsWith(":/");
      const parent = inherits
        ? await read(session, real.replace(/\/[^/]*$/, "").replace(/^[^/]*:$/, "$&/"))
        : null;
      const descriptor = editAcl(await read(session, real), wanted, directory, parent);
      if (!descriptor.dacl?.some((ace) => wanted.removed.includes(ace.sid) && isInherited(ace)))
        return descriptor;
      throw usageError(
        `${file} inherits the entry that is to be removed`,
        "remove it in the directory above, or add --inherit off",
      );
    };
    if (owner !== null) {
      // A wrong edit is rejected before the owner changes, unless only the new owner may read the ACL.
      if (edit !== null) await edited(edit).catch(unlessDenied);
      await setOwner(session, real, owner);
    }
    if (edit === null) return show(context, session, file, await read(session, real), directory);
    const wanted = await edited(edit);
    const kept = await setAclOfTree(session, real, directory, wanted);
    // A share with modes keeps only what a mode can say.
    const stored = await read(session, real).catch(unlessDenied);
    await show(context, session, file, stored ?? wanted, directory);
    for (const [each, why] of kept)
      context.say(printable(`${why}, so it keeps its old permissions: ${each}`));
    return kept.size === 0 ? EXIT.ok : EXIT.degraded;
  });
}

/** Null: nothing in the ACL is to change. */
async function editOf(session: Session, options: AclOptions): Promise<AclEdit | null> {
  const grantOf = async (text: string, allow: boolean): Promise<Grant> => {
    const [, account, rights = ""] = /^(.+)=([^=]*)$/s.exec(text) ?? [];
    const mask = parseRights(rights);
    if (account === undefined || mask === null)
      throw usageError(
        `${text} is not ACCOUNT=RIGHTS`,
        `rights are ${[...NAMED_RIGHTS.keys()].join(", ")}, or a mask such as 0x120089`,
      );
    return { allow, mask, sid: await sidOf(session, account) };
  };
  const { allow = [], deny = [], remove = [], inherit, thisOnly = false } = options;
  if (allow.length + deny.length + remove.length === 0 && inherit === undefined) return null;
  const grants = await Promise.all([
    ...allow.map((each) => grantOf(each, true)),
    ...deny.map((each) => grantOf(each, false)),
  ]);
  const removed = await Promise.all(remove.map((each) => sidOf(session, each)));
  return { grants, removed, thisOnly, inherits: inherit && inherit === "on" };
}

async function sidOf(session: Session, name: string): Promise<string> {
  const sid = parseSid(name) ?? (await session.lookUpAccounts([name]))[0]?.sid;
  if (sid) return sid;
  throw usageError(
    `there is no user or group ${name}`,
    "holdfast users list shows local users; name a certificate as cert:NAME",
  );
}

function unlessDenied(error: unknown): void {
  if (HoldfastError.from(error).code !== ErrorCode.ACCESS_DENIED) throw error;
}

async function read(session: Session, file: string): Promise<Descriptor> {
  return decodeDescriptor(await session.securityDescriptor(file));
}

async function setOwner(session: Session, file: string, owner: string): Promise<void> {
  const handle = await session.open(file, { kind: "plain", access: access.writeOwner });
  try {
    await handle.setSecurityDescriptor(
      encodeDescriptor({ control: 0, owner, group: null, dacl: undefined }),
      Part.OWNER,
    );
  } finally {
    await handle.close();
  }
}

async function show(
  context: CliContext,
  session: Session,
  file: string,
  descriptor: Descriptor,
  directory: boolean,
): Promise<number> {
  const aces = descriptor.dacl ?? [];
  const sids = [
    ...new Set([...(descriptor.owner === null ? [] : [descriptor.owner]), ...aces.map(({ sid }) => sid)]),
  ];
  const accounts = await session.lookUpAccounts(sids);
  const nameOf = (sid: string) => {
    const { name, domain } = accounts[sids.indexOf(sid)] ?? {};
    return name ? (domain ? `${domain}\\${name}` : name) : sid;
  };
  const rows = aces.map((ace) => ({
    type: ace.allow ? ("allow" as const) : ("deny" as const),
    account: nameOf(ace.sid),
    sid: ace.sid,
    rights: formatRights(ace.mask),
    appliesTo: scopeOf(ace, directory),
    inherited: isInherited(ace),
  }));
  const owner = descriptor.owner && nameOf(descriptor.owner);
  const inherits = (descriptor.control & Control.PROTECTED) === 0;
  const isOpen = descriptor.dacl === null;
  if (!isForPrograms(context))
    context.out(printable(`owner: ${owner ?? "none"}, inheritance: ${inherits ? "on" : "off"}`));
  const empty = isOpen
    ? "no ACL: everybody has full access"
    : "empty ACL: only the owner and administrators can change it";
  printListing(context, {
    kind: "FileAcl",
    columns: COLUMNS,
    rows,
    extra: { file, owner, inherits, nullDacl: isOpen },
    empty,
  });
  return EXIT.ok;
}
