/** The audit log names an operator's action by its request. The page names it as the commands and the buttons do. */
import type { AuditEntry } from "../runtime/audit.js";

/** The console's line follows that of its request by at most this. */
const SAME_ACTION_MS = 10_000;

/** Names that a line does not contain, with what it contains in their place. */
const STORED_AS = { uncordon: ["take-back", "ScheduleNode"], cordon: ["ScheduleNode"] };

/** What the lines contain that a search for `word` can show. */
export function storedWords(word: string): string[] {
  if (word === "") return [];
  const others = Object.entries(STORED_AS).flatMap(([name, stored]) => (name.includes(word) ? stored : []));
  // A line is JSON, and has the share and the path of a file in two fields.
  return [JSON.stringify(word.replace(/^[^:]*:(?=\/)/, "")).slice(1, -1), ...others];
}

/** The entry with the action's name in `action`, and not in its details. */
export function withActionNamed<Entry extends AuditEntry>(entry: Entry): Entry {
  const { kind = "", drain, cordoned, ...details } = entry.details ?? {};
  const named = (action: string) => ({ ...entry, action, details });
  if (entry.action === "change") return named(kind === "take-back" ? "uncordon" : kind || "change");
  if (entry.action === "ScheduleNode") return named(cordoned ? "cordon" : "uncordon");
  return entry.action === "Transfer" && drain ? named("drain") : entry;
}

/** What a file node notes of an upload. */
const OF_A_WRITE = ["create", "overwrite", "open-write"];

/** Leaves out a file node's line for a call that the console has noted too, with the browser's address. */
export function withoutEchoes<Entry extends AuditEntry & { readonly atMs: number }>(
  entries: readonly Entry[],
): Entry[] {
  const own = entries.filter(({ protocol, path }) => protocol === "console" && path !== undefined);
  const isEchoOf = (echo: Entry, line: Entry) =>
    (["user", "share", "path", "result"] as const).every((field) => echo[field] === line[field]) &&
    (echo.action === line.action || (line.action === "write" && OF_A_WRITE.includes(echo.action))) &&
    Math.abs(line.atMs - echo.atMs) < SAME_ACTION_MS;
  return entries.filter((each) => each.protocol !== "grpc" || !own.some((line) => isEchoOf(each, line)));
}
