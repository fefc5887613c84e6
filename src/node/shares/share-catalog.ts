import { createHash } from "node:crypto";
import { isAbsolute } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { isWithin } from "../../runtime/is-within.js";
import { leavesSnapshot, snapshotPattern, subjectOf } from "../../vfs/snapshot-pattern.js";
import { withoutDefaults } from "../../wire/export-entries.js";
import type { v1 } from "../../wire/index.js";
import { checkShares, type NodeConfig } from "../config.js";
import { problemOf } from "../schema/problems.js";
import { fieldsWith, type ShareField, shareSchema } from "../schema/share.js";
import { type Aliases, type Withheld, withoutOverlaps } from "./overlap.js";
import { type Condition, condition, ofShare, shareCondition } from "../../wire/conditions.js";

export type Share = NodeConfig["shares"][number];

/** The definition of a share that an operator has removed. */
export const REMOVED = "null";

/** In the definition of a share of the file: the fields that operators have set. The others were copied from the file. */
export const CHANGED = "$changed";

/** The shares of a node: those of its file, and above them those that operators have defined in the cluster. */
export interface Catalog {
  readonly shares: Share[];
  readonly withheld: readonly Withheld<Share>[];
  /** The withheld shares, and those that are removed or defined in a way that this node rejects. They are closed to all clients. */
  readonly closed: readonly string[];
  /** An overlap is only a warning: an earlier release has served such shares, and a rolling upgrade has to go on. */
  readonly conditions: readonly Condition[];
}

/** What a node's configuration says about the shares that operators define. */
export type Host = Pick<NodeConfig, "shareRoots" | "domain">;

/** `opened`: the shares as this node has opened them, by name. They keep the fields that only an open reads. */
export function catalogOf(
  inFile: readonly Share[],
  records: readonly v1.IShareRecord[],
  host: Host,
  aliases?: Aliases,
  opened: ReadonlyMap<string, Share> = new Map(),
): Catalog {
  const shares = new Map(inFile.map((share) => [share.name, share]));
  const closed: string[] = [];
  const conditions: Condition[] = [];
  for (const record of records) {
    const { definition } = record;
    if (!definition) continue;
    const name = record.name ?? "";
    try {
      if (definition !== REMOVED) {
        const share = definedShare(name, definition, shares.get(name), host);
        const why = hasOwnPath(definition) ? snapshotsRejection(share, host.shareRoots) : "";
        if (why !== "")
          conditions.push(
            condition(
              "SNAPSHOTS_UNUSABLE",
              `share ${name} has no previous versions here: ${why}`,
              ofShare(name),
            ),
          );
        shares.set(name, why === "" ? share : { ...share, snapshots: undefined });
        continue;
      }
    } catch (error) {
      conditions.push(
        condition(
          "SHARE_NOT_SERVED",
          `share ${name} is not served here: ${(error as Error).message}`,
          ofShare(name),
        ),
      );
    }
    shares.delete(name);
    closed.push(name);
  }
  for (const [name, share] of shares) {
    const asOpened = opened.get(name);
    if (asOpened?.path !== share.path) continue;
    const pending = differences(share, asOpened, fieldsWith("open"));
    if (pending.length > 0) shares.set(name, withFields(share, asOpened, pending));
    conditions.push(...restartWarning(name, pending));
  }
  const { served, withheld } = withoutOverlaps([...shares.values()], aliases);
  closed.push(...withheld.map(({ share }) => share.name));
  conditions.push(...withheld.map(({ share, why }) => condition("SHARE_OVERLAPS", why, ofShare(share.name))));
  return { shares: served, withheld, closed, conditions };
}

/** The catalog without the shares whose protection is in doubt. `doubts` has the reasons, by share. */
export function withoutDoubted(catalog: Catalog, doubts: ReadonlyMap<string, string>): Catalog {
  const doubted = catalog.shares
    .filter(({ name }) => doubts.has(name))
    .map((share) => ({ share, why: `share ${share.name} is withheld: ${doubts.get(share.name)}` }));
  return {
    ...catalog,
    shares: catalog.shares.filter(({ name }) => !doubts.has(name)),
    withheld: [...catalog.withheld, ...doubted],
    closed: [...catalog.closed, ...doubted.map(({ share }) => share.name)],
    conditions: [
      ...catalog.conditions,
      ...doubted.map(({ share, why }) => condition("SHARE_WITHHELD", why, ofShare(share.name))),
    ],
  };
}

/** A share with some fields of another. */
export function withFields(share: Share, other: Share, fields: readonly ShareField[]): Share {
  return { ...share, ...Object.fromEntries(fields.map((field) => [field, other[field]])) };
}

/** Values that mean the same as an unset field, where that is not false. */
const DEFAULTS: Partial<Share> = {
  continuouslyAvailable: true,
  leases: "all",
  offlineFiles: "none",
  nfs: [],
};

export const isDefault = (share: Share, field: ShareField): boolean =>
  share[field] === undefined || isDeepStrictEqual(share[field], DEFAULTS[field] ?? false);

/** Those of the fields in which two shares mean something else. */
export function differences(a: Share, b: Share, fields: readonly ShareField[]): ShareField[] {
  const meaning = (share: Share, field: ShareField): unknown => {
    const value = share[field];
    if (isDefault(share, field)) return undefined;
    if (field === "nfs") return share.nfs?.map(withoutDefaults);
    return Array.isArray(value) ? new Set<unknown>(value) : value;
  };
  return fields.filter((field) => !isDeepStrictEqual(meaning(a, field), meaning(b, field)));
}

export function restartWarning(share: string, fields: readonly ShareField[]): Condition[] {
  return fields.length === 0
    ? []
    : [
        shareCondition(
          "RESTART_NEEDED",
          share,
          `the change of ${fields.join(", ")} takes effect when the node restarts`,
        ),
      ];
}

const hasOwnPath = (definition: string) => (JSON.parse(definition) as Partial<Share>).path !== undefined;

/**
 * Why an added share may not have its `snapshots`; empty if it may. As with its path, they must be below a root, unless they are
 * the storage's own snapshots of that path. `directory`: where theirs really is.
 */
export function snapshotsRejection(
  { path, snapshots }: Share,
  roots: readonly string[],
  directory?: string,
): string {
  if (snapshots === undefined) return "";
  const pattern = snapshotPattern(path, snapshots);
  if (leavesSnapshot(pattern)) return `snapshots: ${pattern.below} leads out of each snapshot`;
  const where = directory ?? pattern.directory;
  if (subjectOf(pattern) === path || roots.some((root) => isWithin(root, where))) return "";
  return `snapshots: ${where} is not below shareRoots (${roots.join(", ")})`;
}

/**
 * A definition is an entry of `shares` as JSON. Without a path it changes a share of the file. Its own path must be below a root,
 * or an operator's certificate would open every directory of the node's user, keys included.
 */
export function definedShare(
  name: string,
  definition: string,
  inFile: Share | undefined,
  { shareRoots: roots, domain }: Host,
): Share {
  const { [CHANGED]: _, ...fields } = JSON.parse(definition) as Partial<Share> & { [CHANGED]?: unknown };
  if (fields.path === undefined && inFile === undefined)
    throw new Error("it is not in this node's configuration file");
  const raw = {
    path: inFile?.path,
    ...(inFile?.adopt === undefined ? {} : { adopt: inFile.adopt }),
    ...fields,
    name,
  };
  const { data: share, error } = shareSchema.safeParse(raw);
  if (error) throw new Error(problemOf(shareSchema, raw, error.issues));
  if (
    fields.path !== undefined &&
    !(isAbsolute(share.path) && roots.some((root) => isWithin(root, share.path)))
  )
    throw new Error(
      `${share.path} is not below shareRoots (${roots.join(", ") || "not set in the configuration"})`,
    );
  checkShares({ shares: [share] }, domain !== undefined);
  return share;
}

/** Equal at nodes that serve the same shares in the same way. Paths and `adopt` are each host's own. */
export function sharesDigest(shares: readonly Share[]): string {
  const inOrder = (key: string, value: unknown): unknown => {
    // The first export that matches counts.
    if (key === "nfs") return value;
    if (Array.isArray(value)) return value.map((each) => JSON.stringify(each, inOrder)).sort();
    if (typeof value !== "object" || value === null) return value;
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
  };
  const settings = shares.map((share) => ({ ...share, path: undefined, adopt: undefined }));
  return createHash("sha256").update(JSON.stringify(settings, inOrder)).digest("hex").slice(0, 16);
}
