/** How the commands and the console change a share. */
import { setTimeout as sleep } from "node:timers/promises";
import { parse } from "yaml";
import { v1 } from "../wire/index.js";
import { type AskedCluster, askAny, askEach, askInTurn } from "./ask.js";
import { collectStatus } from "./status.js";

/** Their values are text, which YAML would cut at ` #` or take for a number. */
const TEXT_FIELDS = ["path", "snapshots", "adopt"];
const LIST_FIELDS = ["users", "writers", "networks"];
const POLL_MS = 250;

interface ShareChange {
  /** add, set or remove. */
  readonly action: string;
  readonly name: string;
  /** Only the fields that change; null restores a default. */
  readonly settings: Readonly<Record<string, unknown>>;
}

export const entriesOf = (text: string): string[] => text.split(",").flatMap((entry) => entry.trim() || []);

/** The field and the value of `FIELD=VALUE`; null for any other text. The nodes check both. */
export function settingOf(word: string): [string, unknown] | null {
  const [, field, value = ""] = /^(\w+)=(.*)$/s.exec(word) ?? [];
  try {
    return field === undefined ? null : [field, valueOf(field, value)];
  } catch {
    return null;
  }
}

/** Throws for what is not YAML and has to be. */
function valueOf(field: string, text: string): unknown {
  if (text === "" || text === "null") return null;
  if (TEXT_FIELDS.includes(field) && !/^(".*"|'.*')$/s.test(text)) return text;
  if (LIST_FIELDS.includes(field) && !/^\s*(\[|- |~$)/.test(text)) return entriesOf(text);
  return parse(text);
}

/** Every node that responds must accept the change before it is made. Returns the nodes that have not followed after `waitMs`. */
export async function applyShareChange(
  given: AskedCluster,
  { action, name, settings }: ShareChange,
  warn: (warning: string) => void,
  waitMs: number,
): Promise<string[]> {
  const request = { name: name.normalize("NFC"), action, settings: JSON.stringify(settings) };
  const rows = await collectStatus(given);
  const running = rows.flatMap(({ error, address }) => (error === null ? [address] : []));
  const silent = rows.flatMap(({ error, node }) => (error !== null && node !== "" ? [node] : []));
  const cluster = { timeoutMs: given.timeoutMs, endpoints: running.length > 0 ? running : given.endpoints };
  // A share that one node cannot serve must still be removable.
  if (action !== "remove" && running.length > 0)
    for (const response of await askEach(cluster, "ChangeShare", { ...request, checkOnly: true }))
      if ("error" in response) throw response.error;
  const { warnings } = await askInTurn(cluster, "ChangeShare", request);
  for (const warning of warnings) warn(warning);
  if (silent.length > 0) warn(`not checked at ${silent.join(", ")}, which will apply the change later`);
  return action === "set" ? [] : untilApplied(cluster, request.name, action === "add", waitMs);
}

async function untilApplied(
  cluster: AskedCluster,
  share: string,
  isServed: boolean,
  waitMs: number,
): Promise<string[]> {
  for (const endMs = Date.now() + waitMs; ; await sleep(POLL_MS)) {
    const { nodes } = await askAny(cluster, "ListNodes", {});
    const lagging = nodes.filter(
      ({ status, foreign, shares }) =>
        status === v1.NodeStatus.NODE_UP && !foreign && shares.includes(share) !== isServed,
    );
    if (lagging.length === 0 || Date.now() > endMs) return lagging.map((node) => node.name);
  }
}
