import { stringify } from "yaml";
import { parseUsers, plainName, withAccount, withGroup, withSid } from "../../auth/users/users-file.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { printable } from "../../wire/format.js";
import { editUsersFile } from "../commands/users-edit.js";
import { type CliContext, usageError } from "../context.js";
import { printAnswer } from "../document.js";
import { EXIT } from "../exit-codes.js";
import { readAccounts, type SambaAccounts, type SambaUser } from "./accounts.js";
import { type ShareEntry, TRANSLATED, translateShare, Untranslatable } from "./shares.js";
import {
  isDomainMember,
  listOf,
  parametersOf,
  readSmbConf,
  sharesWithAcl,
  type SmbConf,
} from "./smb-conf.js";

export interface ImportSambaOptions {
  readonly smbConf: string;
  readonly users?: string;
  readonly apply?: boolean;
}

/** `holdfast import samba`: prints the shares as configuration. Only with `apply` does it write the users file. */
export function importSamba(context: CliContext, options: ImportSambaOptions): number {
  if (options.apply && options.users === undefined)
    throw usageError("--apply writes the users file, but none is named", "add --users FILE");
  const conf = readSmbConf(options.smbConf);
  if (/domain controller|^dc$/i.test(conf.global.get("server role") ?? ""))
    throw new HoldfastError(ErrorCode.NOT_SUPPORTED, "this Samba server is a domain controller", {
      next: "keep it running as that, and join Holdfast to its domain",
    });
  const accounts = readAccounts(conf);
  const { shares, leftOut } = translateShares(conf, accounts);
  const users = accounts.users.map(({ name }) => name);
  const notes = [...conf.warnings, ...accounts.warnings, ...notesOn(conf, shares)];
  if (options.apply && options.users !== undefined)
    editUsersFile(options.users, (text) => accounts.users.reduce(withUser, text), { mayMake: true });
  const applied = options.apply === true;
  printAnswer(
    context,
    { kind: "SambaImport", applied, shares, leftOut, users, notes },
    stringify({ shares }),
  );
  const lines = [
    ...notes.map((note) => `note: ${note}`),
    ...leftOut.map(({ name, reason }) => `share ${name} is left out: ${reason}`),
    applied
      ? `Users written to ${options.users}: ${users.length}.`
      : `Dry run. Users found: ${users.length}. To write them, add --users FILE --apply.`,
  ];
  for (const line of lines) context.say(printable(line));
  return leftOut.length === 0 ? EXIT.ok : EXIT.degraded;
}

function translateShares(conf: SmbConf, accounts: SambaAccounts) {
  const restricted = sharesWithAcl(conf);
  const shares: ShareEntry[] = [];
  const leftOut: { name: string; reason: string }[] = [];
  for (const name of conf.shares.keys())
    try {
      const entry = translateShare(name, parametersOf(conf, name), accounts);
      if (restricted.has(name.toLowerCase()))
        throw new Untranslatable("its share ACL (see sharesec) has no equivalent");
      if (needsEncryption(conf, name)) throw new Untranslatable(ENCRYPTION);
      shares.push(entry);
    } catch (error) {
      if (!(error instanceof Untranslatable)) throw error;
      leftOut.push({ name, reason: error.message });
    }
  return { shares, leftOut };
}

const ENCRYPTION =
  'it requires encryption, which Holdfast sets for all shares at once: set smb.encrypt, and import a copy without "smb encrypt"';

function needsEncryption(conf: SmbConf, share: string): boolean {
  return /^(required|mandatory|force)/i.test(parametersOf(conf, share).get("server smb encrypt") ?? "");
}

function notesOn(conf: SmbConf, shares: readonly ShareEntry[]): string[] {
  const ignored = (section: string, names: Iterable<string>) => {
    const list = [...names].filter((name) => !TRANSLATED.has(name));
    return list.length === 0 ? [] : [`[${section}] ignored: ${list.join(", ")}`];
  };
  const notes = ignored("global", conf.global.keys());
  if (isDomainMember(conf))
    notes.push(
      "Samba is a member of a domain: add the section `domain` below `settings` in cluster.yaml, as in docs/domain.md",
    );
  for (const { name } of shares) {
    const parameters = parametersOf(conf, name);
    const modules = listOf(parameters, "vfs objects").filter(
      (module) => !/^(acl|streams)_xattr$/.test(module),
    );
    const forced = parameters.get("force user");
    notes.push(
      ...ignored(name, [...(conf.shares.get(name)?.keys() ?? []), ...modules.map((each) => `vfs ${each}`)]),
    );
    if (forced)
      notes.push(`[${name}] has no ACLs; the nodes need the Unix permissions of its forced user ${forced}`);
  }
  return notes;
}

/** A user who is in the file already keeps the password there: it may be newer. */
function withUser(text: string, { name, ntHash, sid, groups }: SambaUser): string {
  const known = parseUsers(text).has(plainName(name));
  const listed = withSid(known ? text : withAccount(text, { name, ntHash, password: null }), name, sid);
  return groups.reduce((result, group) => withGroup(result, name, group), listed);
}
