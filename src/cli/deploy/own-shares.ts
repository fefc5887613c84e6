import {
  accessSync,
  constants,
  existsSync,
  readFileSync,
  realpathSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { homedir } from "node:os";
import { basename, join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { askAny } from "../../admin/ask.js";
import { aliasesOf, overlapOf, type Placed } from "../../node/shares/overlap.js";
import { isWithin } from "../../runtime/is-within.js";
import { realPathOf } from "../../runtime/real-path.js";
import { shareKey } from "../../wire/share-key.js";
import { type CliContext, usageError } from "../context.js";
import type { LocalShare } from "../local-cluster.js";

/** In a node's data directory: the uid of its cluster, by which `up` and `serve` know their own marks in a share. */
const CLUSTER_UID_FILE = "cluster-uid";
const UID_WITHIN_MS = 30_000;

interface Place {
  /** Holds keys and passwords, so no share may contain it. */
  readonly data: string;
  readonly nodeData: string;
  readonly adopt: boolean | undefined;
}

/**
 * The directories that a user wants served, from arguments `NAME=DIR` or `DIR`. Says what will be added to each and what will be
 * left out. Writes nothing, and throws if one cannot be served.
 */
export async function ownShares(
  context: CliContext,
  words: readonly string[],
  place: Place,
): Promise<LocalShare[]> {
  if (words.length === 0) return [];
  const shares = words.map(shareOf);
  await checkShares(shares, { isHere: true });
  const { ownersOf } = await import("../../node/preflight/directory.js");
  const { checkContent } = await import("../../node/preflight/share-content.js");
  const uidFile = join(place.nodeData, CLUSTER_UID_FILE);
  const uid = existsSync(uidFile) ? readFileSync(uidFile, "utf8").trim() : "";
  const data = await realPathOf(resolve(place.data));
  for (const { path } of shares) {
    if (isWithin(path, data) || isWithin(await realPathOf(resolve(place.nodeData)), path))
      throw usageError(
        `${path} and the data directory ${data} overlap`,
        "choose another with --data DIRECTORY",
      );
    const other = (await ownersOf(path)).find(({ cluster }) => cluster !== uid);
    if (other !== undefined && place.adopt !== true)
      throw usageError(
        `${path} is a share of another cluster (${other.clusterName}), which has another data directory`,
        "name that one with --data; if that cluster is stopped for good, add --adopt",
      );
  }
  for (const { name, path } of shares) {
    context.say(`share ${name}: ${path}`);
    context.say(
      "  Holdfast adds hidden entries named .holdfast* there, and user.holdfast.* attributes to files",
    );
    for (const { result, text } of await checkContent(name, path))
      if (result !== "ok") context.say(`  ${text}`);
  }
  return shares;
}

/** Remembers which cluster runs from a node's data directory. */
export async function noteCluster(context: CliContext, nodeData: string): Promise<void> {
  // The cluster draws its uid a moment after it first serves.
  for (const endMs = Date.now() + UID_WITHIN_MS; Date.now() < endMs; await sleep(100)) {
    const { clusterUid } = await askAny(context, "GetStatus", {}).catch(() => ({ clusterUid: "" }));
    if (clusterUid !== "") return writeFileSync(join(nodeData, CLUSTER_UID_FILE), `${clusterUid}\n`);
  }
}

function shareOf(word: string): LocalShare {
  const [, name, typed = word] = /^([^/=]*)=(.*)$/s.exec(word) ?? [];
  // Not every shell expands a tilde after "=".
  const given = resolve(typed.replace(/^~(?=\/|$)/, homedir));
  try {
    if (typed === "" || !statSync(given).isDirectory()) throw new Error("it is not a directory");
    accessSync(given, constants.R_OK | constants.W_OK | constants.X_OK);
  } catch (error) {
    throw usageError(
      `${JSON.stringify(typed)} cannot be shared: ${(error as Error).message}`,
      "name an existing directory that this user may read and write",
    );
  }
  return { name: name ?? basename(given), path: realpathSync(given) };
}

/** Rejects invalid or equal names, and overlaps, also with those that are `served` already. `isHere`: this host has the storage. */
export async function checkShares(
  shares: readonly LocalShare[],
  { served = [], isHere = false }: { readonly served?: readonly Placed[]; readonly isHere?: boolean } = {},
): Promise<void> {
  const aliases = isHere ? await aliasesOf([...served, ...shares]) : undefined;
  const { shareSchema } = await import("../../node/schema/share.js");
  for (const [i, share] of shares.entries()) {
    const { error } = shareSchema.safeParse(share);
    if (error)
      throw usageError(
        `${JSON.stringify(share.name)} is no share name (${error.issues[0]?.message})`,
        "give one as NAME=DIRECTORY",
      );
    const others = [...served, ...shares.slice(0, i)];
    if (others.some(({ name }) => shareKey(name) === shareKey(share.name)))
      throw usageError(
        `two shares are named ${share.name}`,
        "give each a name of its own, as NAME=DIRECTORY",
      );
    const overlap = overlapOf(share, others, aliases);
    if (overlap !== null)
      throw usageError(`share ${share.name} ${overlap}`, "share only the outer directory");
  }
}
