/** Samba's own users, with the SIDs that its ACLs know them by. */
import { checkGroup, groupKey, parseUsers, plainName } from "../../auth/users/users-file.js";
import { HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { parseSid } from "../../wire/sid.js";
import { loginRules } from "./logins.js";
import { lookUp, run } from "./programs.js";
import { isDomainMember, optionOf, type SmbConf } from "./smb-conf.js";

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
  /** False: Samba rejects the right password, always or under conditions that Holdfast cannot check. */
  readonly mayLogIn: boolean;
  /** The primary Unix group comes first. */
  readonly groups: readonly SambaGroup[];
  /** Samba puts a user whose primary group has no mapping into its group "None", which has no gid. */
  readonly primaryGroupSid: string;
}

/** Who is who on the Samba server. */
export interface SambaAccounts {
  readonly users: readonly SambaUser[];
  /** True: there are further users, whose groups are not known. */
  readonly hasDomain: boolean;
  /** True: winbind gives a gid to each group that an ACL names, such as Authenticated Users. */
  readonly allocatesIds: boolean;
  readonly warnings: readonly string[];
  sidOfUid(uid: number): string;
  sidOfGid(gid: number): string;
  /** By its name in `net groupmap`, in any case, or else by its exact Unix name. */
  localGroup(name: string): SambaGroup | null;
  /** The SIDs of any Unix user: its own, then its groups with the primary one first. */
  unixUser(name: string): { readonly uid: number; readonly sids: readonly string[] } | null;
  /** Null on a standalone server, or if winbind does not know the name. */
  domainAccount(name: string): { readonly sid: string; readonly isGroup: boolean } | null;
}

/** The user's own SID first, then that of the primary group. */
export function sidsOf({ sid, groups }: SambaUser): string[] {
  return [sid, ...groups.map((group) => group.sid)];
}

export function readAccounts(conf: SmbConf): SambaAccounts {
  const hasDomain = isDomainMember(conf);
  const allocatesIds = hasDomain || optionOf(conf.global, "idmap config * : range") !== undefined;
  const winbind = (option: string, value: string | number) =>
    (allocatesIds ? lookUp("wbinfo", `${option}=${value}`) : null)?.split(" ") ?? [];
  const winbindSid = (option: string, id: number) => parseSid(winbind(option, id)[0] ?? "");
  const mapped = mappedGroups(conf);
  const sidOfGid = cached(
    (gid) =>
      mapped.find((group) => group.gid === gid)?.sid ?? winbindSid("--gid-to-sid", gid) ?? `S-1-22-2-${gid}`,
  );
  // Members of a group named "administrators" bypass all ACLs in Holdfast. A Unix group of that name gives no such right.
  const taken = new Set(["administrators"]);
  const groupOf = cached((gid): SambaGroup => {
    const unixName = lookUp("getent", "group", String(gid))?.split(":")[0] ?? "";
    // Holdfast's names are case-insensitive, and two groups must not become one.
    const isFree = (name: string) => isGroupName(name) && !taken.has(groupKey(name));
    const name = (unixName === "" ? undefined : [unixName, `unix-${unixName}`].find(isFree)) ?? `gid-${gid}`;
    taken.add(groupKey(name));
    return { name, sid: sidOfGid(gid) };
  });
  const warnings: string[] = [];
  const users = readUsers(conf, groupOf, warnings);
  const sidOfUid = cached(
    (uid) =>
      users.find((user) => user.uid === uid)?.sid ?? winbindSid("--uid-to-sid", uid) ?? `S-1-22-1-${uid}`,
  );
  return {
    users,
    hasDomain,
    allocatesIds,
    warnings,
    sidOfUid,
    sidOfGid,
    localGroup(name) {
      const named = mapped.find((group) => groupKey(group.name) === groupKey(name));
      if (named !== undefined) return groupOf(named.gid);
      const gid = idOf("group", name);
      if (gid === null) return null;
      // Through NSS, winbind shows the domain's groups as Unix groups too.
      const isLocal = sidOfGid(gid).startsWith("S-1-22-") || mapped.some((group) => group.gid === gid);
      return isLocal ? groupOf(gid) : null;
    },
    unixUser(given) {
      const name = users.find((user) => groupKey(user.name) === groupKey(given))?.name ?? given;
      const uid = idOf("passwd", name);
      return uid === null ? null : { uid, sids: [sidOfUid(uid), ...(gidsOf(name) ?? []).map(sidOfGid)] };
    },
    domainAccount(name) {
      const [text = "", type] = hasDomain ? winbind("--name-to-sid", name) : [];
      const sid = parseSid(text);
      return sid === null ? null : { sid, isGroup: type !== "SID_USER" };
    },
  };
}

function readUsers(conf: SmbConf, groupOf: (gid: number) => SambaGroup, warnings: string[]): SambaUser[] {
  const list = (format: string) => run("pdbedit", "--configfile", conf.file, "--list", format).output;
  const records = new Map(
    list("--verbose")
      .split(/^-{10,}$/m)
      .map(
        (text) =>
          new Map(
            [...text.matchAll(/^(\w[^:\n]*?) *: *(.*)$/gm)].map(([, key = "", value = ""]) => [key, value]),
          ),
      )
      .map((record) => [record.get("Unix username"), record]),
  );
  const rejectionOf = loginRules(conf, warnings);
  const users = new Map<string, SambaUser>();
  for (const line of list("--smbpasswd-style").split("\n")) {
    const [name = "", uid] = line.split(":");
    // The accounts of computers end in a dollar sign.
    if (uid === undefined || name.endsWith("$")) continue;
    const skip = (why: string) => warnings.push(`user ${name} is left out: ${why}`);
    const record = records.get(name) ?? new Map<string, string>();
    const sid = parseSid(record.get("User SID") ?? "");
    const gids = gidsOf(name);
    if (name.includes("\ufffd")) skip("its name is not UTF-8");
    else if (sid === null || gids === null)
      skip("it has no Unix account, so Samba does not let it in either");
    else if (users.has(plainName(name))) skip("another user has the same name in another case");
    else if (gids.length > limits.groupsPerUserMax)
      skip(`it is in more than ${limits.groupsPerUserMax} groups`);
    else
      try {
        const ntHash = parseUsers(line).get(plainName(name))?.ntHash ?? null;
        const rejection =
          ntHash === null ? "it is disabled or locked, or has none in Samba" : rejectionOf(name, record);
        if (rejection !== null) warnings.push(`user ${name} gets no password: ${rejection}`);
        users.set(plainName(name), {
          name,
          uid: Number(uid),
          sid,
          ntHash,
          mayLogIn: rejection === null,
          groups: gids.map(groupOf),
          primaryGroupSid: record.get("Primary Group SID") ?? "",
        });
      } catch (error) {
        skip(HoldfastError.from(error).message.replace(/^line 1: /, ""));
      }
  }
  return [...users.values()];
}

/** The primary group comes first. */
export function gidsOf(user: string): number[] | null {
  const gids = lookUp("id", "-G", "--", user)?.split(" ").map(Number);
  return gids === undefined ? null : [...new Set(gids)];
}

function idOf(database: "passwd" | "group", name: string): number | null {
  // getent takes a number for an id, and Samba does not.
  const id = /^\d*$/.test(name) ? undefined : lookUp("getent", database, "--", name)?.split(":")[2];
  return id === undefined ? null : Number(id);
}

function isGroupName(name: string): boolean {
  try {
    checkGroup({ name });
    return true;
  } catch {
    return false;
  }
}

/** The names and SIDs that `net groupmap` has given to Unix groups. */
function mappedGroups({ file }: SmbConf): { name: string; sid: string; gid: number }[] {
  const { output } = run("net", "--configfile", file, "groupmap", "list", "verbose");
  const found = output.matchAll(/^(.*)\n\s*SID\s*: (S-[\d-]+)\n\s*Unix gid\s*: (\d+)/gm);
  return [...found].map(([, name = "", sid = "", gid]) => ({ name, sid, gid: Number(gid) }));
}

function cached<T>(find: (id: number) => T): (id: number) => T {
  const known = new Map<number, T>();
  return (id) => {
    const value = known.get(id) ?? find(id);
    known.set(id, value);
    return value;
  };
}
