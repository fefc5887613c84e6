import { type AskedCluster, askAny, askEach, askInTurn, within } from "../admin/ask.js";
import { applyShareChange, harmsOfShareChange, settingOf, shareValue } from "../admin/shares.js";
import type { StatusRow } from "../admin/status.js";
import { modesWarnings } from "../admin/tree/modes-warnings.js";
import { changePermissions } from "../admin/tree/permissions.js";
import type { OperatorTree } from "../admin/tree/tree.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { requireConfirmed, Unconfirmed } from "./confirmation.js";
import type { Names } from "./names.js";
import type { OperatorFiles } from "./operator-files.js";
import type {
  DirectoriesView,
  MountView,
  ShareChange,
  ShareChanged,
  ShareDefinition,
  ShareView,
  ShareWarning,
  SpaceView,
} from "./picture.js";
import { inFormWords, isMissing, LABELS, OTHER_SETTINGS } from "./share-errors.js";
import { type ConditionCode, lineOf, ofShare, withoutShare } from "../wire/conditions.js";

/** Nodes respond within a second, also when their storage hangs. */
const SPACE_MS = 3_000;
/** Well within the silence after which a node ends the browser's connection. */
const SERVED_WITHIN_MS = 20_000;
/** For a directory that is created. Its mode on the storage would keep all users out. */
const NEW_ROOT = { uid: 0, gid: 0, mode: () => 0o755 };

type Row = Pick<
  StatusRow,
  | "node"
  | "error"
  | "conditions"
  | "shares"
  | "smbAddress"
  | "nfsAddress"
  | "webdavUrl"
  | "address"
  | "certificateDaysLeft"
>;

/** Each share with the state of its mount on every host, and the addresses at which clients mount it. */
export function shareViews(rows: readonly Row[]): ShareView[] {
  const names = new Set(rows.flatMap(({ shares }) => shares.map(({ name }) => name)));
  return [...names].sort().map((name) => {
    const mounts = rows.flatMap((row) => mountView(row, name));
    const serving = mounts.find(({ health }) => health === "healthy" || health === "degraded") ?? mounts[0];
    const row = rows.find(({ node }) => node === serving?.node);
    const nfsAddress = row?.shares.some((share) => share.name === name && share.nfs) ? row.nfsAddress : "";
    return {
      name,
      mounts,
      warnings: warningsOf(rows, name),
      smbAddress: row?.smbAddress ?? "",
      nfsAddress,
      webdavUrl: row?.webdavUrl ?? "",
      endpoints: rows
        .filter(({ node }) => mounts.some((mount) => mount.node === node))
        .map(({ address }) => address),
      hasTls: typeof row?.certificateDaysLeft === "number",
      encrypt: row?.shares.some((share) => share.name === name && share.encrypt) ?? false,
    };
  });
}

/** The page has other places for these: the state of the share's mount, and the reason why it is withheld. */
const SHOWN_ELSEWHERE: readonly ConditionCode[] = [
  "SHARE_CHECKING",
  "SHARE_NOT_SERVED",
  "STORAGE_STALLED",
  "STORAGE_INCOHERENT",
  "STORAGE_NOT_SHARED",
  "SHARE_WITHHELD",
  "SHARE_OVERLAPS",
];

/** The conditions whose subject is the share. */
function warningsOf(rows: readonly Row[], share: string): ShareWarning[] {
  const serving = rows.filter(({ shares }) => shares.some(({ name }) => name === share));
  const nodesByText = new Map<string, Set<string>>();
  for (const { node, conditions } of serving)
    for (const each of conditions) {
      if (each.subject !== ofShare(share) || SHOWN_ELSEWHERE.includes(each.code)) continue;
      const text = lineOf({ ...each, text: withoutShare(each) });
      nodesByText.set(text, (nodesByText.get(text) ?? new Set<string>()).add(node));
    }
  return [...nodesByText].map(([text, nodes]) => ({
    text,
    nodes: nodes.size === serving.length ? [] : [...nodes],
  }));
}

/** Nothing for a node that responds and does not have the share, such as one that only votes. */
function mountView({ node, error, shares }: Row, share: string): MountView[] {
  if (error !== null) return [{ node, health: "unknown", path: "", problem: "the node does not respond" }];
  return shares
    .filter(({ name }) => name === share)
    .map(({ health, path, problem }) => ({ node, health, path, problem }));
}

export async function listShares(cluster: AskedCluster, names: Names): Promise<ShareDefinition[]> {
  const { shares } = await askAny(cluster, "ListShares", { stale: false });
  const parsed = shares.map(({ name, version, settings, withheld, inFile, inCluster }) => ({
    name,
    version,
    withheld,
    overridesFile: inFile && inCluster,
    settings: JSON.parse(settings) as { users?: string[]; writers?: string[] },
  }));
  const nameOf = await names.of(
    parsed.flatMap(({ settings: { users = [], writers = [] } }) => [...users, ...writers]),
  );
  return parsed.map((share) => ({
    ...share,
    users: share.settings.users?.map(nameOf) ?? null,
    writers: share.settings.writers?.map(nameOf) ?? null,
  }));
}

/** The share roots if `path` is empty. */
export async function listDirectories(cluster: AskedCluster, path: string): Promise<DirectoriesView> {
  const { directories, truncated, advice } = await askAny(cluster, "ListDirectories", { path });
  return { directories: directories.map(({ path, share }) => ({ path, share })), truncated, advice };
}

/** All nodes are asked: the mount of one may hang. */
export async function listSpace(cluster: AskedCluster): Promise<SpaceView[]> {
  const responses = await askEach(within(cluster, SPACE_MS), "ListSpace");
  const all = responses.flatMap((response) => ("value" in response ? response.value.shares : []));
  return [
    ...new Map(
      all.map(({ share, totalBytes, availableBytes }) => [share, { share, totalBytes, availableBytes }]),
    ).values(),
  ];
}

/** Throws what a removal of the share would now, and changes nothing. */
export async function checkRemoval(cluster: AskedCluster, name: string): Promise<void> {
  await harmsOfShareChange(cluster, { action: "remove", name, settings: {} }).catch((error: unknown) => {
    throw inFormWords(error, {});
  });
}

/** Does what `holdfast shares` does. */
export async function changeShare(
  cluster: AskedCluster,
  {
    action,
    name,
    settings,
    ifMissing,
    version = "",
    hash = "",
    owner = "",
    group = "",
    mode = "",
  }: ShareChange,
  files: OperatorFiles,
): Promise<ShareChanged> {
  const fields = formSettings(settings);
  const getsModes = fields["modes"] === true;
  let root = getsModes ? await files.parse({ owner, group, mode }, action === "add") : {};
  const warnings: string[] = [];
  const change = { action, name, settings: fields, labels: LABELS, ifVersion: version };
  const apply = () => applyShareChange(cluster, change, (each) => warnings.push(each), SERVED_WITHIN_MS);
  // The nodes look for the directory after they have checked the settings, so a rejected form leaves none behind.
  const createAndApply = async (error: unknown) => {
    if (action !== "add" || ifMissing !== "create" || !isMissing(error)) throw error;
    const path = typeof fields["path"] === "string" ? fields["path"] : name.normalize("NFC");
    await askInTurn(cluster, "CreateDirectory", {
      path,
      acls: fields["acls"] === true || fields["modes"] === true,
    });
    root = { ...NEW_ROOT, ...root };
    return apply();
  };
  try {
    requireConfirmed(hash, { state: "", harms: await harmsOfShareChange(cluster, change) });
    const lagging = await apply().catch(createAndApply);
    if (lagging.length > 0) warnings.push(`not in effect yet at ${lagging.join(", ")}`);
    const setRoot = async (tree: OperatorTree) => {
      await changePermissions(tree, `${name}:/`, root, false);
      return modesWarnings(cluster, tree, name, action === "set");
    };
    const notSet = (error: Error) => [`its root keeps its owner and mode: ${error.message}`];
    if (getsModes) warnings.push(...(await files.withTree(setRoot).catch(notSet)));
    return { warnings };
  } catch (error) {
    throw error instanceof Unconfirmed ? error : inFormWords(error, fields);
  }
}

/** The settings that the lines of a form stand for. Throws INVALID_ARGUMENT. */
export function formSettings(lines: string): Record<string, unknown> {
  return Object.fromEntries(
    lines.split("\n").flatMap((line) => (line.trim() === "" ? [] : [fieldOf(line.trim())])),
  );
}

function fieldOf(line: string): [string, unknown] {
  const [, field = "", value] = /^(\w+)=(.*)$/s.exec(line) ?? [];
  if (Object.hasOwn(LABELS, field)) return [field, shareValue(field, value, LABELS[field])];
  try {
    const setting = settingOf(line);
    if (setting !== null) return setting;
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${line} is not FIELD=VALUE`, {
      next: "write for example leases=read",
    });
  } catch (error) {
    const { code, message, extras } = HoldfastError.from(error);
    throw new HoldfastError(code, `${OTHER_SETTINGS}: ${message}`, extras);
  }
}
