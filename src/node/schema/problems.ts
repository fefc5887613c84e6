/** What a schema has rejected, in the words of the file or flag that it came from. */
import { z } from "zod";
import { nearest } from "../../wire/nearest.js";
import { numberWords } from "../../wire/typed-values.js";
import { bare, fieldsOf, isMapping } from "./structure.js";

export interface Wording {
  /** By a field's path without the indexes of lists, such as `shares.users`. */
  readonly examples?: ReadonlyMap<string, string>;
  /** By the same: the flag or variable that has set the field. */
  readonly labels?: ReadonlyMap<string, string>;
  /** Fields that belong elsewhere than the schema says, by their whole names. */
  readonly elsewhere?: readonly string[];
}

/** Keys that people bring from smb.conf, exports(5) and flags, and what to write. Each counts in a section that has that field. */
const SYNONYMS: readonly (readonly [RegExp, string])[] = [
  [/^(readonly|ro|writ(e?able|eok))$/, "writers: []"],
  [/^ro$/, "readOnly"],
  [/^(valid|allowed)users$/, "users"],
  [/^writelist$/, "writers"],
  [/^(hosts?allow|allowhosts|hosts)$/, "networks"],
  [/^browse?able$/, "hidden"],
  [/^exports?$/, "nfs"],
  [/^(quota|maxsize)$/, "sizeBytes"],
  [/^(dir|directory)$/, "path"],
  [/^(network|host|client)s?$/, "from"],
  [/^(user|account)$/, "as"],
  [/^(no)?rootsquash$/, "squash"],
  [/^allsquash$/, "squash: all"],
  [/^insecure$/, "secure: false"],
  [/^vip$/, "virtualIp"],
  [/^webdav$/, "dav"],
  [/^(port|address|bind)$/, "listen"],
];

/** The first problem in one line; a person mends one at a time. */
export function problemOf(
  schema: z.core.$ZodType,
  raw: unknown,
  issues: readonly z.core.$ZodIssue[],
  { examples, labels, elsewhere = [] }: Wording = {},
): string {
  // A misspelled key is also a missing one.
  const issue = issues.find(({ code }) => code === "unrecognized_keys") ?? issues[0];
  if (issue === undefined) return "not valid";
  const more = issues.length > 1 ? ` (and ${issues.length - 1} more)` : "";
  const { place, value, inner, isItem } = follow(schema, raw, issue.path);
  if (issue.code === "unrecognized_keys") {
    const meant = meantBy(issue.keys[0] ?? "", inner, issue.path.length === 0 ? elsewhere : []);
    const advice = meant === "" ? "" : ` (did you mean ${meant}?)`;
    return `${place && `${place}: `}there is no field ${issue.keys.join(", ")}${advice}${more}`;
  }
  const path = issue.path.filter((part) => typeof part === "string");
  const name = labels?.get(path.join(".")) ?? (place || "the file");
  const example = issue.code === "invalid_type" ? examples?.get(path.join(".")) : undefined;
  const like = example === undefined ? "" : `, such as ${example}`;
  if (value === undefined) return `${name} is missing: it is required${like}${more}`;
  const isLong = issue.code === "too_big" && Array.isArray(value);
  const shown = isLong ? "too long" : value === null ? "empty" : JSON.stringify(value);
  return `${name} ${isItem ? "has" : "is"} ${shown}: ${whyOf(issue, path.at(-1) ?? "", value)}${like}${more}`;
}

/** Entries of lists go by their names, or are counted from one. */
function follow(schema: z.core.$ZodType, raw: unknown, path: readonly PropertyKey[]) {
  let [place, value, inner, separator, isItem] = ["", raw, schema, "", false];
  for (const [i, part] of path.entries()) {
    value = (value as Record<PropertyKey, unknown> | undefined)?.[part];
    const outer = bare(inner);
    inner = outer instanceof z.ZodArray ? outer.element : (fieldsOf(outer).get(String(part)) ?? z.unknown());
    isItem = typeof part === "number" && !isMapping(value);
    if (isItem) break;
    const name = isMapping(value) && path[i + 1] !== "name" ? value["name"] : undefined;
    const entry = () => (typeof name === "string" ? name : `entry ${Number(part) + 1}`);
    place += typeof part === "number" ? `: ${entry()}` : `${separator}${String(part)}`;
    separator = typeof part === "number" ? ": " : ".";
  }
  return { place, value, inner, isItem };
}

/** Zod's own messages speak of types. Those that a schema gives stay. */
function whyOf(issue: z.core.$ZodIssue, field: string, value: unknown): string {
  if (!/^(Invalid|Too (big|small))/.test(issue.message)) return issue.message;
  const units: Record<string, string> = { string: " characters", array: " entries" };
  const unit = (origin: string) => units[origin] ?? (/Ms(?![a-z])/.test(field) ? " ms" : "");
  switch (issue.code) {
    case "invalid_type":
      if (issue.expected === "number" || issue.expected === "int") return `it must be ${numberWords(field)}`;
      if (issue.expected === "string")
        return `it must be text${value && typeof value !== "object" ? ", so put it in quotes" : ""}`;
      return `it must be ${{ array: "a list", boolean: "true or false" }[String(issue.expected)] ?? "a mapping"}`;
    case "invalid_value":
      return `it must be one of ${issue.values.join(", ")}`;
    case "too_big":
      return `at most ${issue.maximum}${unit(issue.origin)}`;
    case "too_small":
      return issue.origin in units
        ? "it must not be empty"
        : `at least ${issue.minimum}${unit(issue.origin)}`;
    default:
      return issue.message;
  }
}

/** What to write in place of an unknown key; empty if nothing is like it. */
function meantBy(key: string, section: z.core.$ZodType, elsewhere: readonly string[]): string {
  const fields = [...fieldsOf(section).keys()];
  const plain = (name: string) => name.toLowerCase().replace(/[^a-z\d]/g, "");
  const synonym = SYNONYMS.find(
    ([keys, text]) => keys.test(plain(key)) && fields.includes(text.replace(/:.*/, "")),
  );
  if (synonym !== undefined) return synonym[1];
  const below = [...namesOf(section), ...elsewhere].filter((name) => name.includes("."));
  if (below.includes(key))
    return `${key.replaceAll(".", ": { ")}: ...${" }".repeat(key.split(".").length - 1)}`;
  const misplaced = below.filter((name) => plain(name.replace(/.*\./, "")) === plain(key));
  if (misplaced.length > 0 && !fields.some((field) => plain(field) === plain(key)))
    return misplaced.slice(0, 3).join(" or ");
  return nearest(key, fields) ?? "";
}

/** The whole names of a section's fields and of those in its sections, such as `smb.listen`. */
export function namesOf(section: z.core.$ZodType): string[] {
  return [...fieldsOf(section)].flatMap(([key, inner]) => [
    key,
    ...namesOf(inner).map((name) => `${key}.${name}`),
  ]);
}
