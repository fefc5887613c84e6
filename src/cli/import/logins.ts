/** Why Samba rejects a user's right password. Holdfast has none of these conditions, so such a user comes over without one. */
import { existsSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import { lookUp } from "./programs.js";
import { isYes, type SmbConf, splitList, textOf } from "./smb-conf.js";

/** A user's fields, as `pdbedit --verbose` prints them. */
type PassdbRecord = ReadonlyMap<string, string>;

const DAY_MS = 86_400_000;
const PAM_DIRECTORY = "/etc/pam.d";
/** Account modules that decide by rules of their own. */
const RESTRICTING_PAM = /\bpam_(access|exec|listfile|script|shells|succeed_if|time|wheel)\.so/;

/** The function returns null for a user whom Samba lets in. What will apply only later goes to `notes`. */
export function loginRules(
  { global }: SmbConf,
  notes: string[],
): (name: string, record: PassdbRecord) => string | null {
  const obeysPam = isYes(global, "obey pam restrictions");
  const service = existsSync(`${PAM_DIRECTORY}/samba`) ? "samba" : "other";
  const module = obeysPam ? restrictingModule(service, new Set()) : undefined;
  const map = usernameMap(textOf(global, "username map"));
  if (map.length > 0) notes.push('the names in "username map" do not come over: users log in by their own');
  const ofAll = () => {
    if (/^disabled$/i.test(global.get("ntlm auth") ?? "")) return '"ntlm auth" is disabled';
    if (global.get("username map script")) return '"username map script" may take it for another user';
    return module === undefined ? null : `with "obey pam restrictions", ${module} decides about its logins`;
  };
  return (name, record) => {
    const shadow = obeysPam ? (lookUp("getent", "shadow", "--", name)?.split(":") ?? []) : [];
    const [changed = NaN, , age = NaN, , , expires = NaN] = shadow
      .slice(2)
      .map((days) => Number.parseInt(days, 10) * DAY_MS);
    const endMs = Math.min(timeOf(record, "Kickoff time"), expires >= 0 ? expires : Infinity);
    const other = mappedName(map, name);
    if (endMs <= Date.now()) return "its account has expired";
    if (changed === 0 || (age >= 0 && changed + age + DAY_MS <= Date.now()))
      return "its Unix password has expired";
    if (other !== name) return `"username map" takes it for ${other}`;
    const rejection = passdbRejection(record) ?? ofAll();
    // Samba writes "never" as a day in 2036.
    if (rejection === null && endMs < Date.UTC(2036, 1, 6))
      notes.push(
        `user ${name} expires on ${new Date(endMs).toISOString().slice(0, 10)}, but not in Holdfast: remove it then`,
      );
    return rejection;
  };
}

function passdbRejection(record: PassdbRecord): string | null {
  if (!/[XN]/.test(record.get("Account Flags") ?? "")) {
    if (record.get("Password last set") === "0") return "it must change its password";
    if (timeOf(record, "Password must change") <= Date.now()) return "its password has expired";
  }
  if (/[^F]/.test(record.get("Logon hours") ?? "")) return "it may log in only at certain hours";
  if (record.get("Workstations")) return "it may log in only from certain workstations";
  return null;
}

function timeOf(record: PassdbRecord, field: string): number {
  const text = record.get(field) ?? "0";
  return text === "0" || text === "never" ? Infinity : Date.parse(text);
}

function linesOf(file: string): string[] {
  const lines = existsSync(file)
    ? readFileSync(file, "utf8")
        .replaceAll(/\\\r?\n/g, " ")
        .split("\n")
    : [];
  return lines.map((line) => line.trim()).filter((line) => /^[^#;]/.test(line));
}

function restrictingModule(service: string, seen: Set<string>): string | undefined {
  if (seen.has(service)) return undefined;
  seen.add(service);
  return linesOf(resolve(PAM_DIRECTORY, service))
    .map((line) => {
      const included = /^(?:@include|-?account\s+(?:include|substack))\s+(\S+)/.exec(line)?.[1];
      if (included !== undefined) return restrictingModule(included, seen);
      return /^-?account\s/.test(line) ? RESTRICTING_PAM.exec(line)?.[0] : undefined;
    })
    .find((module) => module !== undefined);
}

interface Mapping {
  readonly account: string;
  readonly names: readonly string[];
  /** Written with `!`: no later line applies. */
  readonly isFinal: boolean;
}

function usernameMap(file: string): Mapping[] {
  return linesOf(file).flatMap((line) => {
    const [, mark, account, names = ""] = /^(!?)\s*([^=]*?)\s*=(.*)$/.exec(line) ?? [];
    return account === undefined ? [] : [{ account, names: splitList(names), isFinal: mark === "!" }];
  });
}

/** The account whose password Samba expects of a client with this name. Each line applies to the result of those before it. */
function mappedName(map: readonly Mapping[], name: string): string {
  let mapped = name;
  const matches = (item: string) => {
    const group = /^[@+&]+(.*)$/.exec(item)?.[1];
    if (group === undefined) return item.includes("*") || item.toLowerCase() === mapped.toLowerCase();
    const gid = lookUp("getent", "group", "--", group)?.split(":")[2] ?? "";
    return lookUp("id", "-G", "--", mapped)?.split(" ").includes(gid);
  };
  for (const { account, names, isFinal } of map) {
    if (!names.some(matches)) continue;
    mapped = account;
    if (isFinal) break;
  }
  return mapped.toLowerCase() === name.toLowerCase() ? name : mapped;
}
