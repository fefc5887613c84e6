/** The audit log names an operator's action by its request. The page names it as the commands and the buttons do. */
import type { AuditEntry } from "../runtime/audit.js";
import { formSettings } from "./shares.js";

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

/** Leaves out the request by which a node has carried out a change of its console: the console's line names the person. */
export function withoutEchoes<Entry extends AuditEntry & { readonly atMs: number }>(
  newestFirst: readonly Entry[],
): Entry[] {
  const echoes = new Set<Entry>();
  for (const change of newestFirst) {
    if (change.protocol !== "console" || change.action !== "change") continue;
    // A change that was only checked has sent no such request.
    if (change.details?.["checkOnly"]) continue;
    const { target = "" } = change.details ?? {};
    const distanceMs = ({ atMs }: Entry) => Math.abs(change.atMs - atMs);
    const candidates = newestFirst.filter((each) => {
      const {
        checkOnly,
        requestedBy = change.user,
        name,
        node,
        to,
        key,
        sessionId,
        handleId,
      } = each.details ?? {};
      return (
        each.protocol === "grpc" &&
        !echoes.has(each) &&
        !checkOnly &&
        requestedBy === change.user &&
        each.result === change.result &&
        distanceMs(each) < SAME_ACTION_MS &&
        agreeOnShare(change, each) &&
        [name, node, to, key, sessionId, handleId].includes(target)
      );
    });
    const [echo] = candidates.sort((a, b) => distanceMs(a) - distanceMs(b));
    if (echo !== undefined) echoes.add(echo);
  }
  return newestFirst.filter((each) => !echoes.has(each));
}

/** The request for a share's change names no person, so only its content tells it from that of a command. */
function agreeOnShare(change: AuditEntry, request: AuditEntry): boolean {
  const { kind = "", settings = "" } = change.details ?? {};
  if (request.action !== "ChangeShare") return !kind.startsWith("share ");
  try {
    return (
      kind === `share ${request.details?.["action"]}` &&
      JSON.stringify(formSettings(settings)) === request.details?.["settings"]
    );
  } catch {
    // The console has rejected these settings itself, or the log has cut them.
    return false;
  }
}
