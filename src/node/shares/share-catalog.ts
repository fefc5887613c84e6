import { createHash } from "node:crypto";
import { isAbsolute } from "node:path";
import { isWithin } from "../../runtime/is-within.js";
import type { v1 } from "../../wire/index.js";
import { checkShares, type NodeConfig } from "../config.js";
import { shareSchema } from "../schema/share.js";

export type Share = NodeConfig["shares"][number];

/** The definition of a share that an operator has removed. */
export const REMOVED = "null";

/** The shares of a node: those of its file, and above them those that operators have defined in the cluster. */
export interface Catalog {
  readonly shares: Share[];
  /** Removed, or defined in a way that this node rejects. They are closed to all clients. */
  readonly closed: readonly string[];
  readonly problems: readonly string[];
}

export function catalogOf(
  inFile: readonly Share[],
  records: readonly v1.IShareRecord[],
  roots: readonly string[],
): Catalog {
  const shares = new Map(inFile.map((share) => [share.name, share]));
  const closed: string[] = [];
  const problems: string[] = [];
  for (const record of records) {
    const { definition } = record;
    if (!definition) continue;
    const name = record.name ?? "";
    try {
      if (definition !== REMOVED) {
        shares.set(name, definedShare(name, definition, shares.get(name), roots));
        continue;
      }
    } catch (error) {
      problems.push(`share ${name} is not served here: ${(error as Error).message}`);
    }
    shares.delete(name);
    closed.push(name);
  }
  return { shares: [...shares.values()], closed, problems };
}

/**
 * A definition is an entry of `shares` as JSON. Without a path it changes a share of the file. Its own path must be below a root,
 * or an operator's certificate would open every directory of the node's user, keys included.
 */
export function definedShare(
  name: string,
  definition: string,
  inFile: Share | undefined,
  roots: readonly string[],
): Share {
  const fields = JSON.parse(definition) as Partial<Share>;
  if (fields.path === undefined && inFile === undefined)
    throw new Error("it is not in this node's configuration file");
  const { data: share, error } = shareSchema.safeParse({
    path: inFile?.path,
    ...(inFile?.adopt === undefined ? {} : { adopt: inFile.adopt }),
    ...fields,
    name,
  });
  if (error) throw new Error(error.issues.map(({ path, message }) => [...path, message].join(": "))[0]);
  if (
    fields.path !== undefined &&
    !(isAbsolute(share.path) && roots.some((root) => isWithin(root, share.path)))
  )
    throw new Error(
      `${share.path} is not below shareRoots (${roots.join(", ") || "not set in the configuration"})`,
    );
  checkShares({ shares: [share] });
  return share;
}

/** Equal at nodes that serve the same shares in the same way. Paths and `adopt` are each host's own. */
export function sharesDigest(shares: readonly Share[]): string {
  const inOrder = (_key: string, value: unknown): unknown => {
    if (Array.isArray(value)) return value.map((each) => JSON.stringify(each, inOrder)).sort();
    if (typeof value !== "object" || value === null) return value;
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
  };
  const settings = shares.map((share) => ({ ...share, path: undefined, adopt: undefined }));
  return createHash("sha256").update(JSON.stringify(settings, inOrder)).digest("hex").slice(0, 16);
}
