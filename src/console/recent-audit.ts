import { type AskedCluster, askOne, within } from "../admin/ask.js";
import { collectStatus } from "../admin/status.js";
import type { AuditEntry } from "../runtime/audit.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { searchable } from "../wire/folded.js";
import { storedWords, withActionNamed, withoutEchoes } from "./audit-actions.js";
import type { Names } from "./names.js";
import type { AuditLine, AuditView } from "./picture.js";

/** As many as a node returns, so that no node's lines are missing between those of the others. */
const LINES_SHOWN = 200;
const NODE_TIMEOUT_MS = 5_000;
/** A search may read the whole file. */
const SEARCH_TIMEOUT_MS = 30_000;
/** Each of them costs a reading of the files. The other words only narrow what these have found. */
const WORDS_ASKED = 4;

/** The latest lines of all nodes' audit logs that show each word of `text`, by the nodes' clocks. Rejects if the caller is not an operator. */
export async function recentAudit(cluster: AskedCluster, names: Names, text = ""): Promise<AuditView> {
  const words = searchable(text).split(/\s+/).filter(Boolean);
  const timeoutMs = words.length === 0 ? within(cluster, NODE_TIMEOUT_MS).timeoutMs : SEARCH_TIMEOUT_MS;
  const logs = await Promise.all(
    (await collectStatus(cluster)).map(async ({ node, address, error }) => {
      const unread = (why: string) => ({
        node,
        enabled: null,
        lines: [],
        problem: `${node || address}: ${why}`,
      });
      if (error !== null) return unread(error);
      try {
        return { node, ...(await readLog({ ...cluster, timeoutMs }, address, words)), problem: "" };
      } catch (thrown) {
        const failure = HoldfastError.from(thrown);
        if (failure.code === ErrorCode.PERMISSION_DENIED) throw failure;
        return unread(failure.message);
      }
    }),
  );
  const all = logs
    .flatMap(({ node, lines }) => lines.toReversed().flatMap((line) => entryOf(node, line)))
    .sort((a, b) => b.atMs - a.atMs);
  const entries = withoutEchoes(all).map(withActionNamed);
  // The name of a rejected login is the client's own text.
  const isProven = ({ action }: AuditEntry) => action !== "login";
  const nameOf = await names.of(
    entries.flatMap((entry) => (isProven(entry) && !entry.userName ? [entry.user] : [])),
  );
  return {
    lines: entries
      .map((entry) => {
        const { atMs, node, protocol, address, action, result, error = "" } = entry;
        const user = isProven(entry) ? nameOf(entry.user) : { name: entry.user, sid: "" };
        const name = entry.userName ?? user.name;
        return {
          atMs,
          node,
          user: { ...user, name },
          protocol,
          address,
          action,
          target: targetOf(entry),
          result,
          error,
        };
      })
      .filter((line) => words.every((word) => shows(line, word)))
      .slice(0, LINES_SHOWN),
    read: logs.flatMap(({ node, enabled }) => (enabled === true ? [node] : [])),
    off: logs.flatMap(({ node, enabled }) => (enabled === false ? [node] : [])),
    problems: logs.flatMap(({ problem }) => problem || []),
  };
}

/** A node returns the last lines with any of the words. Asked for together, a frequent word would crowd out a rare one. */
async function readLog({ timeoutMs, metadata }: AskedCluster, address: string, words: readonly string[]) {
  const asked =
    words.length === 0 ? [""] : words.toSorted((a, b) => b.length - a.length).slice(0, WORDS_ASKED);
  const replies = await Promise.all(
    asked.map((word) => askOne(address, "ReadAudit", { words: storedWords(word) }, timeoutMs, metadata)),
  );
  const lines: string[] = [];
  for (const reply of replies) {
    const known = new Set(lines);
    lines.push(...reply.lines.filter((line) => !known.has(line)));
  }
  return { enabled: replies.some(({ enabled }) => enabled), lines };
}

function shows(
  { user, action, target, result, node, protocol, address, error }: AuditLine,
  word: string,
): boolean {
  return searchable(
    [user.name, user.sid, action, target, result, node, protocol, address, error].join(" "),
  ).includes(word);
}

/** Nothing for a line that a crash or a full disk has cut. */
function entryOf(node: string, line: string): (AuditEntry & { node: string; atMs: number })[] {
  try {
    const entry = JSON.parse(line) as AuditEntry & { time: string };
    const atMs = Date.parse(entry.time);
    return Number.isNaN(atMs) || typeof entry.user !== "string" ? [] : [{ ...entry, node, atMs }];
  } catch {
    return [];
  }
}

function targetOf({ share, path, to, details = {} }: AuditEntry): string {
  const file = path === undefined ? share : `${share}:${path}`;
  const named = Object.entries(details).flatMap(([field, value]) =>
    value === "" ? [] : [`${field}: ${value}`],
  );
  return [to === undefined ? file : `${file} → ${to}`, ...named].filter(Boolean).join(", ");
}
