import { stringify } from "yaml";
import {
  gidsAmong,
  groupKey,
  parseUsers,
  plainName,
  withAccount,
  withGroup,
  withSid,
} from "../../auth/users/users-file.js";
import { printable } from "../../wire/format.js";
import { editUsersFile } from "../commands/users-edit.js";
import { type CliContext, usageError } from "../context.js";
import { printResponse } from "../document.js";
import { EXIT } from "../exit-codes.js";
import { readAccounts, type SambaUser } from "./accounts.js";
import { parseMounts } from "./share-directory.js";
import {
  ignoredAmong,
  type LeftOutShare,
  servesNoFiles,
  type ShareEntry,
  translateShares,
} from "./shares.js";
import { isDomainMember, isYes, parametersOf, readSmbConf, type SmbConf, userShares } from "./smb-conf.js";

export interface ImportSambaOptions {
  readonly smbConf: string;
  readonly mount?: readonly string[];
  readonly users?: string;
  readonly apply?: boolean;
}

/** `holdfast import samba`: prints the shares as configuration. Only with `apply` does it write the users file. */
export async function importSamba(context: CliContext, options: ImportSambaOptions): Promise<number> {
  if (options.apply && options.users === undefined)
    throw usageError("--apply writes the users file, but none is named", "add --users FILE");
  const mounts = parseMounts(options.mount);
  const conf = readSmbConf(options.smbConf);
  const accounts = readAccounts(conf);
  const notes = [...conf.warnings, ...accounts.warnings, ...notesOnServer(conf)];
  const shares: ShareEntry[] = [];
  const leftOut: LeftOutShare[] = [];
  for await (const share of translateShares(conf, accounts, mounts))
    if ("reason" in share) leftOut.push(share);
    else {
      shares.push(share.entry);
      notes.push(...share.notes.map((note) => `[${share.name}] ${note}`));
    }
  for (const name of userShares(conf))
    leftOut.push({
      name,
      reason: "it was made with net usershare; import a copy of smb.conf that has it as a section",
    });
  const users = accounts.users.map(({ name }) => name);
  if (options.apply && options.users !== undefined)
    editUsersFile(options.users, (text) => accounts.users.reduce(withUser, text), { mayMake: true });
  const applied = options.apply === true;
  printResponse(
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
  const isLoss = ({ name }: LeftOutShare) => servesNoFiles(name, parametersOf(conf, name)) === null;
  return leftOut.some(isLoss) ? EXIT.degraded : EXIT.ok;
}

function notesOnServer(conf: SmbConf): string[] {
  const notes = ignoredAmong(conf.setInGlobal).map((note) => `[global] ${note}`);
  const charset = conf.global.get("unix charset") ?? "UTF-8";
  if (!/^utf-?8$/i.test(charset))
    notes.push(
      `file names are in ${charset}, and Holdfast serves only those that are UTF-8: convert them with convmv`,
    );
  if (isYes(conf.global, "bind interfaces only"))
    notes.push(
      `Samba listens only on ${conf.global.get("interfaces")}: choose the nodes' addresses accordingly`,
    );
  if (isDomainMember(conf))
    notes.push(
      "Samba is a member of a domain: add the section `domain` below `settings` in cluster.yaml, as in docs/operating/domain.md",
    );
  return notes;
}

/** A user who is in the file already keeps the password there: it may be newer. But not one that Samba rejects by now. */
function withUser(text: string, { name, ntHash, mayLogIn, sid, groups }: SambaUser): string {
  const known = parseUsers(text).get(plainName(name));
  const keeps = known !== undefined && (mayLogIn || ntHash === null || !known.ntHash?.equals(ntHash));
  const account = { name, ntHash: mayLogIn ? ntHash : null, password: known?.password ?? null };
  const listed = withSid(keeps ? text : withAccount(text, account), name, sid);
  const gids = gidsAmong(known ? [known] : []);
  return groups.reduce(
    (result, group) => withGroup(result, name, { ...group, gid: gids.get(groupKey(group.name)) }),
    listed,
  );
}
