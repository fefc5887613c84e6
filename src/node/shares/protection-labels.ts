/**
 * A node's record says which shares its file protects, so that a tree is marked only once every node has the setting. An earlier
 * mark would withhold the share at the nodes that are still to be restarted.
 */
import { createHash } from "node:crypto";
import type { StateView } from "../../state/index.js";
import { protectionOf } from "../../vfs/shares/protection.js";
import type { Share } from "./share-catalog.js";

const LABEL = "protected-shares-";
/** A label has at most 256 bytes. */
const DIGESTS_A_LABEL = 28;

function digestOf(share: Share): string {
  return createHash("sha256")
    .update(`${protectionOf(share)} ${share.name}`)
    .digest("base64url")
    .slice(0, 8);
}

export function protectionLabels(sharesInFile: readonly Share[]): Record<string, string> {
  const digests = sharesInFile.filter((share) => protectionOf(share) !== null).map(digestOf);
  const labels: Record<string, string> = {};
  for (let i = 0; digests.length > 0; i++)
    labels[`${LABEL}${i}`] = digests.splice(0, DIGESTS_A_LABEL).join(" ");
  return labels;
}

/** True if every other node that has this share protects it in the same way. A node that is down counts too. */
export function isProtectedEverywhere(
  state: Pick<StateView, "cluster" | "nodes">,
  node: string,
  share: Share,
): boolean {
  // What an operator has stored in the cluster wins over every file.
  if (state.cluster().shares.some(({ name, definition }) => name === share.name && definition)) return true;
  const digest = digestOf(share);
  return [...state.nodes()]
    .filter(({ name, foreign, shares }) => name !== node && !foreign && shares.includes(share.name))
    .every(({ labels }) =>
      Object.entries(labels ?? {}).some(
        ([key, value]) => key.startsWith(LABEL) && value.split(" ").includes(digest),
      ),
    );
}
