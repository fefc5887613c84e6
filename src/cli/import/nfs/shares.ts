/** Makes shares of a server's exports. One that would be more open than its export is left out. */
import { existsSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { shareSchema } from "../../../node/schema/share.js";
import { isWithin } from "../../../runtime/is-within.js";
import { realPathOf } from "../../../runtime/real-path.js";
import { NFS_SYS } from "../../../wire/caller.js";
import type { ExportEntry } from "../../../wire/export-entries.js";
import { shareKey } from "../../../wire/share-key.js";
import { topOf, type VolumeMount } from "../share-directory.js";
import { checkAsNode } from "../shares.js";
import { Untranslatable } from "../smb-conf.js";
import { entriesOfRules, restricts } from "./client-rules.js";
import type { ServerExport } from "./server-export.js";

interface NfsShare {
  readonly name: string;
  readonly path: string;
  readonly modes: true;
  /** Without the list, every user of SMB, WebDAV and gRPC would be let in. */
  readonly users: readonly string[];
  readonly nfs: readonly ExportEntry[];
}

export interface Translation {
  readonly shares: NfsShare[];
  /** `clients` is null where the whole export is left out. */
  readonly leftOut: { readonly path: string; readonly clients: string | null; readonly reason: string }[];
  readonly notes: string[];
}

/** An export whose `path` is one of this host. `real` is the same without symbolic links. */
type Located = ServerExport & { readonly real: string };

/** `mountPoints`: all of this host. */
export async function translateExports(
  exports: readonly ServerExport[],
  mounts: readonly VolumeMount[],
  mountPoints: readonly string[],
): Promise<Translation> {
  const { shares, leftOut, notes }: Translation = { shares: [], leftOut: [], notes: [] };
  const leaveOut = (path: string, error: unknown) => {
    if (!(error instanceof Untranslatable)) throw error;
    leftOut.push({ path, clients: null, reason: error.message });
  };
  const volumes = new Set(exports.flatMap(({ volume }) => volume ?? []));
  const all: Located[] = [];
  for (const each of exports)
    try {
      const path = resolve(join(topOf(each.volume, volumes, mounts), each.path));
      all.push({ ...each, path, real: await realPathOf(path) });
    } catch (error) {
      leaveOut(each.path, error);
    }
  // An export comes before those inside it.
  for (const each of all.sort((a, b) => Number(a.real > b.real) - Number(a.real < b.real))) {
    const { path, pseudoPath, rules } = each;
    try {
      if (each.problem !== undefined) throw new Untranslatable(each.problem);
      if (/[\ufffd\p{Cc}]/u.test(each.path))
        throw new Untranslatable("its path is not UTF-8 text; rename the directory");
      const nfs = entriesOfRules(rules, (clients, reason) => leftOut.push({ path, clients, reason }));
      if (nfs.length === 0) throw new Untranslatable("it has no client that Holdfast can serve");
      checkInside(each, nfs, all, mountPoints);
      const share = { name: nameOf(each, shares), path, modes: true, users: [NFS_SYS], nfs } as const;
      await checkAsNode(share, shares);
      shares.push(share);
      const changes = [
        ...(pseudoPath === `/${share.name}`
          ? []
          : [`clients mount /${share.name} in place of ${pseudoPath}`]),
        ...(existsSync(path) ? [] : ["this host has no such directory"]),
      ];
      notes.push(...[...changes, ...each.notes].map((note) => `${path}: ${note}`));
    } catch (error) {
      leaveOut(path, error);
    }
  }
  return { shares, leftOut, notes };
}

/** A share serves all that is below its directory, by its own rules. */
function checkInside(
  { real, pseudoPath }: Located,
  nfs: readonly ExportEntry[],
  all: readonly Located[],
  mountPoints: readonly string[],
): void {
  const isInside = (path: string) => path !== real && isWithin(real, path);
  const inner = all.filter((other) => isInside(other.real));
  if (pseudoPath === "/" && inner.length > 0)
    throw new Untranslatable(
      "it is the root above other exports, and Holdfast's root is the list of its shares",
    );
  const stricter = inner.find(({ rules }) => nfs.some((entry) => restricts(rules, entry)));
  if (stricter !== undefined)
    throw new Untranslatable(`it contains ${stricter.path}, where some of its clients have fewer rights`);
  const mounted = mountPoints.find(isInside);
  if (mounted !== undefined) throw new Untranslatable(`another file system is mounted in it, at ${mounted}`);
}

/** The last part of what clients have mounted, or all parts if that name is taken. */
function nameOf({ path, pseudoPath }: Located, before: readonly NfsShare[]): string {
  const name = [basename(pseudoPath), basename(path), path.slice(1).replace(/[^\p{L}\p{N}_]+/gu, "-")].find(
    (each) =>
      shareSchema.shape.name.safeParse(each).success &&
      !before.some((share) => shareKey(share.name) === shareKey(each)),
  );
  if (name === undefined) throw new Untranslatable("its path gives no name for a share");
  return name;
}
