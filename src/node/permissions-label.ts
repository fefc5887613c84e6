/**
 * A node's record has a digest of the permissions that it takes from its own files: those of the shares, and the users file. An
 * operator changes these files one host at a time, and by the digests a node knows that such a change is in progress.
 */
import { createHash } from "node:crypto";
import type { StateView } from "../state/index.js";
import type { Share } from "./shares/share-catalog.js";
import { rightsDigest } from "./shares/share-settings.js";

export const PERMISSIONS_LABEL = "permissions-digest";

/** A node without any restriction and without a users file has no such label. */
export function labelPermissions(
  labels: Record<string, string>,
  sharesInFile: readonly Share[],
  usersDigest: string,
): void {
  const digests = `${rightsDigest(sharesInFile)} ${usersDigest}`;
  if (digests === " ") delete labels[PERMISSIONS_LABEL];
  else labels[PERMISSIONS_LABEL] = createHash("sha256").update(digests).digest("hex").slice(0, 8);
}

/** A node that is down counts too: it may be restarting with the new files. */
export function permissionsDiffer(
  state: Pick<StateView, "nodes">,
  labels: Readonly<Record<string, string>>,
): boolean {
  return [...state.nodes()].some(
    (node) => !node.foreign && node.labels?.[PERMISSIONS_LABEL] !== labels[PERMISSIONS_LABEL],
  );
}
