import { type AskedCluster, askOne, within } from "../admin/ask.js";
import { collectStatus } from "../admin/status.js";
import type { AuditEntry } from "../runtime/audit.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { storedWords, withActionNamed, withoutEchoes } from "./audit-actions.js";
import type { Names } from "./names.js";
import type { AuditLine, AuditView } from "./picture.js";

/** As many as a node returns, so that no node's lines are missing between those of the others. */
const LINES_SHOWN = 200;
const NODE_TIMEOUT_MS = 5_000;
/** A search may read the whole file. */
const SEARCH_TIMEOUT_MS = 30_000;

/** The latest lines of all nodes' audit logs that show `text`, by the nodes' clocks. Rejects if the caller is not an operator. */
export async function recentAudit(cluster: AskedCluster, names: Names, text = ""): Promise<AuditView> {
  const word = text.trim().toLowerCase();
  const timeoutMs = word === "" ? within(cluster, NODE_TIMEOUT_MS).timeoutMs : SEARCH_TIMEOUT_MS;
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
        const { enabled, lines } = await askOne(
          address,
          "ReadAudit",
          { words: storedWords(word) },
          timeoutMs,
        );
        return { node, enabled, lines, problem: "" };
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
  const entries = withoutEchoes(all).slice(0, LINES_SHOWN).map(withActionNamed);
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
      .filter((line) => shows(line, word)),
    read: logs.flatMap(({ node, enabled }) => (enabled === true ? [node] : [])),
    off: logs.flatMap(({ node, enabled }) => (enabled === false ? [node] : [])),
    problems: logs.flatMap(({ problem }) => problem || []),
  };
}

function shows(
  { user, action, target, result, node, protocol, address, error }: AuditLine,
  word: string,
): boolean {
  return [user.name, user.sid, action, target, result, node, protocol, address, error]
    .join(" ")
    .toLowerCase()
    .includes(word);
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
