/** Samba's own users, with the SIDs that its ACLs know them by. */
import { parseUsers, plainName } from "../../auth/users/users-file.js";
import { HoldfastError } from "../../wire/errors.js";
import { parseSid } from "../../wire/sid.js";
import { lookUp, run } from "./programs.js";
import { isDomainMember, type SmbConf } from "./smb-conf.js";

export interface SambaGroup {
  readonly name: string;
  readonly sid: string;
}

export interface SambaUser {
  readonly name: string;
  readonly uid: number;
  readonly sid: string;
  /** Null: the account is disabled, locked or has no password. */
  readonly ntHash: Buffer | null;
  /** The primary Unix group comes first. */
  readonly groups: readonly SambaGroup[];
}

/** Who is who on the Samba server. */
export interface SambaAccounts {
  readonly users: readonly SambaUser[];
  readonly warnings: readonly string[];
  sidOfUid(uid: number): string;
  sidOfGid(gid: number): string;
  /** Of a user or group of the domain; null on a standalone server, or if winbind does not know the name. */
  domainSid(name: string): string | null;
}

/** Members of a group named "administrators" bypass all ACLs in Holdfast. A Unix group of that name gives no such right. */
export function groupName(unixName: string): string {
  return unixName.toLowerCase() === "administrators" ? "unix-administrators" : unixName;
}

export function readAccounts(conf: SmbConf): SambaAccounts {
  const winbind = (option: string, value: string | number) =>
    isDomainMember(conf) ? parseSid(lookUp("wbinfo", `${option}=${value}`)?.split(" ")[0] ?? "") : null;
  const mapped = mappedGroups(conf);
  const sidOfGid = cached((gid) => mapped.get(gid) ?? winbind("--gid-to-sid", gid) ?? `S-1-22-2-${gid}`);
  const groupOf = cached((gid) => ({
    name: groupName(lookUp("getent", "group", String(gid))?.split(":")[0] ?? `gid-${gid}`),
    sid: sidOfGid(gid),
  }));
  const warnings: string[] = [];
  const users = readUsers(conf, groupOf, warnings);
  return {
    users,
    warnings,
    sidOfUid: cached(
      (uid) =>
        users.find((user) => user.uid === uid)?.sid ?? winbind("--uid-to-sid", uid) ?? `S-1-22-1-${uid}`,
    ),
    sidOfGid,
    domainSid: (name) => winbind("--name-to-sid", name),
  };
}

function readUsers(conf: SmbConf, groupOf: (gid: number) => SambaGroup, warnings: string[]): SambaUser[] {
  const list = (format: string) => run("pdbedit", "--configfile", conf.file, "--list", format).output;
  const details = list("--verbose").split(/^-{10,}$/m);
  const field = (record: string, name: string) => new RegExp(`^${name}: *(.*)$`, "m").exec(record)?.[1] ?? "";
  const sids = new Map(details.map((record) => [field(record, "Unix username"), field(record, "User SID")]));
  const users = new Map<string, SambaUser>();
  for (const line of list("--smbpasswd-style").split("\n")) {
    const [name = "", uid] = line.split(":");
    // The accounts of computers end in a dollar sign.
    if (uid === undefined || name.endsWith("$")) continue;
    const skip = (why: string) => warnings.push(`user ${name} is left out: ${why}`);
    const sid = parseSid(sids.get(name) ?? "");
    const gids = lookUp("id", "-G", "--", name)?.split(" ").map(Number);
    if (sid === null || gids === undefined)
      skip("it has no Unix account, so Samba does not let it in either");
    else if (users.has(plainName(name))) skip("another user has the same name in another case");
    else
      try {
        const ntHash = parseUsers(line).get(plainName(name))?.ntHash ?? null;
        users.set(plainName(name), { name, uid: Number(uid), sid, ntHash, groups: gids.map(groupOf) });
      } catch (error) {
        skip(HoldfastError.from(error).message.replace(/^line 1: /, ""));
      }
  }
  return [...users.values()];
}

/** The SIDs that `net groupmap` has given to Unix groups, by gid. */
function mappedGroups({ file }: SmbConf): Map<number, string> {
  const { output } = run("net", "--configfile", file, "groupmap", "list", "verbose");
  const found = output.matchAll(/SID\s*: (S-[\d-]+)\n\s*Unix gid\s*: (\d+)/g);
  return new Map([...found].map(([, sid = "", gid]) => [Number(gid), sid]));
}

function cached<T>(find: (id: number) => T): (id: number) => T {
  const known = new Map<number, T>();
  return (id) => {
    const value = known.get(id) ?? find(id);
    known.set(id, value);
    return value;
  };
}
