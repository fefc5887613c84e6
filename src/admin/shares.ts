/** How the commands and the console change a share. */
import { setTimeout as sleep } from "node:timers/promises";
import { parse } from "yaml";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { type ExportEntry, exportsOf, exportsOfRow } from "../wire/export-entries.js";
import { v1 } from "../wire/index.js";
import { booleanOf, entriesOf, listOf, networksOf, numberOf } from "../wire/typed-values.js";
import { type AskedCluster, askAny, askEach, askInTurn } from "./ask.js";
import { collectStatus } from "./status.js";

/** Their values are text, which YAML would cut at ` #` or take for a number. */
const TEXT_FIELDS = ["path", "snapshots", "adopt", "newFileMode"];
/** What begins a list in YAML, unlike an IPv6 address in brackets. */
const YAML_LIST = /^\s*(\[(?![\da-f:]+\][/=(])|- |~$)/i;
const POLL_MS = 250;

interface ShareChange {
  /** add, set, reset, accept or remove. */
  readonly action: string;
  readonly name: string;
  /** Only the fields that change; null restores a default. */
  readonly settings: Readonly<Record<string, unknown>>;
  /** The `version` of the share on which the change is based. */
  readonly ifVersion?: string;
  /** By field: the flag, or the label in a form, that an error is to name. */
  readonly labels?: Readonly<Record<string, string>>;
}

/** The field and the value of `FIELD=VALUE`; null for any other text. Throws as `shareValue` does. */
export function settingOf(word: string): [string, unknown] | null {
  const [, field, space, value = ""] = /^\s*(\w[\w-]*(?: \w+)*)(\s*)=(.*)$/s.exec(word) ?? [];
  return field === undefined ? null : [field, shareValue(field, space ? value.trim() : value)];
}

/**
 * What is stored for a value that was typed, as text or as the rows of a form; null restores the default. Throws an error that
 * begins with `label`. The nodes check the result.
 */
export function shareValue(field: string, value: unknown, label = field): unknown {
  if (Array.isArray(value)) return value.flatMap((item) => itemsOf(field, item, label));
  if (typeof value !== "string") return value;
  if (value === "" || value === "null") return null;
  if (TEXT_FIELDS.includes(field)) return /^(".*"|'.*')$/s.test(value) ? yamlOf(value, label) : value;
  if (YAML_LIST.test(value)) return shareValue(field, yamlOf(value, label), label);
  if (field === "users" || field === "writers") return listOf(value, entriesOf) ?? null;
  if (field === "networks") return listOf(value, (text) => networksOf(text, label)) ?? null;
  if (field === "nfs") return exportsOf(value, label);
  const isNumber = /Ms$|Bytes$/.test(field);
  return (isNumber ? numberOf(field, value) : booleanOf(value)) ?? yamlOf(value, label);
}

function itemsOf(field: string, item: unknown, label: string): unknown[] {
  if (field === "nfs" && isExport(item)) return exportsOfRow(item, label);
  if (typeof item !== "string") return [item];
  if (field === "nfs") return exportsOf(item, label);
  return field === "networks" ? networksOf(item, label) : [item];
}

function isExport(item: unknown): item is ExportEntry {
  const { from, as = "", readOnly = false } = (item ?? {}) as Record<string, unknown>;
  return typeof from === "string" && typeof as === "string" && typeof readOnly === "boolean";
}

function yamlOf(text: string, label: string): unknown {
  try {
    return parse(text, { logLevel: "error" });
  } catch {
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${label}: ${JSON.stringify(text)} cannot be read`, {
      next: "check its brackets and quotes",
    });
  }
}

/** What a user's removal would end, or what a new user would get: a sentence for each export that acts as the user, and each share that names the user. */
export async function dependentsOf(cluster: AskedCluster, user: string): Promise<string[]> {
  const [{ shares }, { users }] = await Promise.all([
    askAny(cluster, "ListShares", { stale: false }),
    askAny(cluster, "ListUsers", { id: user, stale: false }),
  ]);
  const plain = (text: string) => text.normalize("NFC").toLowerCase();
  const [found = { name: user, principal: `user:${plain(user)}` }] = users;
  const loses = users.length > 0 ? ", and lose the share" : "";
  return shares.flatMap(({ name, settings }) => {
    const share = JSON.parse(settings) as { nfs?: ExportEntry[]; users?: string[]; writers?: string[] };
    const networks = (share.nfs ?? []).flatMap(({ from, as = "" }) =>
      plain(as) === plain(`user:${found.name}`) ? [from] : [],
    );
    const lists = (["users", "writers"] as const).filter((list) => share[list]?.includes(found.principal));
    return [
      ...(networks.length > 0 ? [`NFS clients in ${networks.join(", ")} act as ${found.name}${loses}`] : []),
      ...(lists.length > 0 ? [`${found.name} is among its ${lists.join(" and ")}`] : []),
    ].map((text) => `share ${name}: ${text}`);
  });
}

/** Which clients a change would take which open files from. Throws if the change would be rejected. */
export async function harmsOfShareChange(
  cluster: AskedCluster,
  { action, name, settings, labels = {}, ifVersion = "" }: ShareChange,
): Promise<string[]> {
  if (action === "add") return [];
  const request = { name, action, settings: JSON.stringify(settings), checkOnly: true, listHarms: true };
  try {
    return (await askAny(cluster, "ChangeShare", { ...request, ifVersion })).harms;
  } catch (error) {
    throw labelled(HoldfastError.from(error), labels);
  }
}

/** Every node that responds must accept the change before it is made. Returns the nodes that have not followed after `waitMs`. */
export async function applyShareChange(
  given: AskedCluster,
  { action, name, settings, labels = {}, ifVersion = "" }: ShareChange,
  warn: (warning: string) => void,
  waitMs: number,
): Promise<string[]> {
  const request = { name: name.normalize("NFC"), action, settings: JSON.stringify(settings) };
  const rows = await collectStatus(given);
  const running = rows.flatMap(({ error, address }) => (error === null ? [address] : []));
  const silent = rows.flatMap(({ error, node }) => (error !== null && node !== "" ? [node] : []));
  const cluster = { ...given, endpoints: running.length > 0 ? running : given.endpoints };
  // A share that one node cannot serve must still be removable.
  if (action !== "remove" && running.length > 0)
    for (const response of await askEach(cluster, "ChangeShare", { ...request, checkOnly: true }))
      if ("error" in response) throw labelled(response.error, labels);
  const { warnings } = await askInTurn(cluster, "ChangeShare", { ...request, ifVersion });
  for (const warning of warnings) warn(warning);
  if (silent.length > 0) warn(`not checked at ${silent.join(", ")}, which will apply the change later`);
  return action === "set" ? [] : untilApplied(cluster, request.name, action, warn, waitMs);
}

/** A node's error begins `share NAME at NODE: FIELD`. */
function labelled(error: HoldfastError, labels: Readonly<Record<string, string>>): HoldfastError {
  const message = error.message.replace(/(?<=^share [^:]*: )\w+/, (field) =>
    Object.hasOwn(labels, field) ? (labels[field] ?? field) : field,
  );
  return message === error.message ? error : new HoldfastError(error.code, message, error.extras);
}

async function untilApplied(
  cluster: AskedCluster,
  share: string,
  action: string,
  warn: (warning: string) => void,
  waitMs: number,
): Promise<string[]> {
  const isServed = action !== "remove";
  for (const endMs = Date.now() + waitMs; ; await sleep(POLL_MS)) {
    const { nodes } = await askAny(cluster, "ListNodes", {});
    const lagging = nodes.filter(
      ({ status, foreign, shares }) =>
        status === v1.NodeStatus.NODE_UP && !foreign && shares.includes(share) !== isServed,
    );
    const names = lagging.map((node) => node.name);
    if (names.length === 0 || Date.now() > endMs) return names;
    if (action !== "add") continue;
    const { shares } = await askAny(cluster, "ListShares", { stale: false });
    const withheld = shares.find(({ name }) => name === share)?.withheld;
    if (!withheld) continue;
    warn(withheld);
    return names;
  }
}
