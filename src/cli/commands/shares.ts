import { isDeepStrictEqual } from "node:util";
import { askAny } from "../../admin/ask.js";
import { applyShareChange, harmsOfShareChange, settingOf, shareValue } from "../../admin/shares.js";
import { warnOfRepeat } from "../../node/repeat-warning.js";
import type { NfsExports } from "../../node/schema/nfs.js";
import { exportText } from "../../wire/export-entries.js";
import { printable } from "../../wire/format.js";
import { shareKey } from "../../wire/share-key.js";
import { listText } from "../../wire/typed-values.js";
import { consentToHarms } from "../ask.js";
import { type CliContext, usageError } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { type Column, printResponse, printListing } from "../output.js";

/** The flags of `shares add` and `shares set`. */
export interface SettingFlags {
  readonly users?: readonly string[];
  readonly writers?: readonly string[];
  readonly networks?: readonly string[];
  readonly nfs?: readonly string[];
  readonly modes?: boolean;
  readonly set?: readonly string[];
  readonly yes?: boolean;
}

interface Row {
  readonly name: string;
  readonly source: string;
  readonly nodes: readonly string[];
  /** Why it is not served; absent if it is. */
  readonly withheld?: string;
  readonly settings: {
    readonly path: string;
    readonly users?: string[];
    readonly writers?: string[];
    readonly networks?: string[];
    readonly nfs?: NfsExports;
    readonly modes?: boolean;
    readonly encrypt?: boolean;
    readonly hidden?: boolean;
  };
}

const COLUMNS: readonly Column<Row>[] = [
  { title: "SHARE", show: ({ name }) => name },
  { title: "PATH", show: ({ settings }) => settings.path },
  { title: "SOURCE", show: ({ source }) => source },
  { title: "NODES", wide: true, show: ({ nodes }) => nodes.join(" ") },
  { title: "USERS", show: ({ settings }) => listText(settings.users) },
  { title: "WRITERS", show: ({ settings }) => listText(settings.writers) },
];

/** Each is shown only if a share has something to say there. */
const RARE_COLUMNS: readonly Column<Row>[] = [
  { title: "NETWORKS", show: ({ settings }) => listText(settings.networks) },
  {
    title: "NFS",
    show: ({ settings }) => settings.nfs?.map(exportText).join(" ") || "-",
  },
  {
    title: "OPTIONS",
    show: ({ settings }) =>
      (["modes", "encrypt", "hidden"] as const).filter((field) => settings[field]).join(" ") || "-",
  },
];

/** Nodes agree on a new directory within about ten seconds, also if one of them is down. */
const SERVED_WITHIN_MS = 60_000;

/** `holdfast shares list`. */
export async function listShares(context: CliContext): Promise<number> {
  const { shares } = await askAny(context, "ListShares", { stale: context.stale });
  const rows = shares.map(({ name, inCluster, inFile, nodes, settings, withheld }) => ({
    name,
    source: inCluster ? (inFile ? "cluster, hides file" : "cluster") : "file",
    nodes,
    settings: JSON.parse(settings) as Row["settings"],
    ...(withheld === "" ? {} : { withheld }),
  }));
  const rare = RARE_COLUMNS.filter((column) =>
    rows.some((row) => column.show(row) !== "all" && column.show(row) !== "-"),
  );
  printListing(context, {
    kind: "ShareList",
    columns: [...COLUMNS.slice(0, -2), ...rare, ...COLUMNS.slice(-2)],
    rows,
    empty: "no shares. Next: holdfast shares add NAME",
  });
  for (const { withheld } of rows) if (withheld !== undefined) context.say(`warning: ${withheld}`);
  return EXIT.ok;
}

const LISTS = ["users", "writers", "networks", "nfs"] as const;

/**
 * The settings that flags ask for. The nodes check them, so every field of a share can be set. Lists add up, but an empty one empties.
 * Of other values the last counts, in this order: the argument `path`, `--set`, and a field's own flag.
 */
export function settingsFrom(
  flags: SettingFlags,
  path?: string,
  warn = warnOfRepeat,
): Record<string, unknown> {
  const ofSet = (flags.set ?? []).map((word): [string, unknown] => {
    const setting = settingOf(word);
    if (setting !== null) return setting;
    throw usageError(`--set ${word} is not FIELD=VALUE`, "write for example --set leases=read");
  });
  const ofLists = LISTS.flatMap((field) =>
    (flags[field] ?? []).map((text): [string, unknown] => [
      field,
      text === "" ? [] : shareValue(field, text, `--${field}`),
    ]),
  );
  const ofModes: [string, unknown][] = flags.modes ? [["modes", true]] : [];
  const settings = new Map<string, unknown>(path === undefined ? [] : [["path", path]]);
  for (const [field, value] of [...ofSet, ...ofLists, ...ofModes]) {
    const before = settings.get(field);
    const addsUp = Array.isArray(before) && Array.isArray(value) && value.length > 0;
    settings.set(field, addsUp ? [...before, ...value] : value);
    if (!addsUp && before !== undefined && !isDeepStrictEqual(before, value))
      warn(field, value === null ? "the default" : JSON.stringify(value));
  }
  if (isDeepStrictEqual(settings.get("nfs"), [])) settings.set("nfs", null);
  return Object.fromEntries(settings);
}

async function settingsOf(context: CliContext, name: string): Promise<Row["settings"] | undefined> {
  const { shares } = await askAny(context, "ListShares", { stale: false });
  const share = shares.find((each) => shareKey(each.name) === shareKey(name));
  return share && (JSON.parse(share.settings) as Row["settings"]);
}

/** Who may read and write a share, by its lists. */
function accessBy(settings: Row["settings"] | undefined): string {
  if (settings === undefined) return "no such share";
  const { users, writers } = settings;
  return printable(`read: ${listText(users)}; write: ${listText(writers ?? users)}`);
}

/** `holdfast shares add`, `set`, `reset`, `accept` and `remove`. */
export async function changeShare(
  context: CliContext,
  action: "add" | "set" | "reset" | "accept" | "remove",
  name: string,
  flags: SettingFlags = {},
  path?: string,
): Promise<number> {
  const settings = settingsFrom(flags, path);
  const labels = Object.fromEntries(LISTS.flatMap((field) => (flags[field] ? [[field, `--${field}`]] : [])));
  if (action === "set" && Object.keys(settings).length === 0)
    throw usageError(
      `shares set ${name} changes nothing`,
      "add --users, --writers, --networks, --nfs or --set FIELD=VALUE",
    );
  const warn = (warning: string) => context.say(`warning: ${warning}`);
  const showsAccess = ["add", "set", "reset"].includes(action) && ["table", "wide"].includes(context.output);
  const before = showsAccess ? await settingsOf(context, name) : undefined;
  const change = { action, name, settings, labels };
  await consentToHarms(context, `Change share ${name}?`, flags.yes, () =>
    harmsOfShareChange(context, change),
  );
  const lagging = await applyShareChange(context, change, warn, SERVED_WITHIN_MS);
  const outcome = {
    add: "added",
    set: "changed",
    reset: "follows the configuration file again",
    accept: "accepted as it is",
    remove: "removed; its files stay on the storage",
  }[action];
  printResponse(context, { kind: "ShareChange", share: name, action, lagging }, `share ${name} ${outcome}`);
  if (showsAccess) {
    context.say(`  before: ${accessBy(before)}`);
    // The change is made, so a failure to read it back must not fail the command.
    const now = await settingsOf(context, name).catch(() => null);
    context.say(`  now:    ${now === null ? "unknown. Next: holdfast shares list" : accessBy(now)}`);
    if (now?.modes && !before?.modes && lagging.length === 0)
      await (await import("../files/as-operator.js")).warnOfModes(context, name, before !== undefined);
  }
  if (lagging.length === 0) return EXIT.ok;
  context.say(`not in effect yet at ${lagging.join(", ")}. Next: holdfast status`);
  return EXIT.degraded;
}
