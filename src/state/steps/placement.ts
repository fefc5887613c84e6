import { certificateOf, groupOf, usesKeysService } from "../../wire/server-record.js";
import type { v1 } from "../../wire/index.js";
import { hashNumber, hashText } from "../hash.js";
import { rendezvous } from "../rules/rendezvous.js";
import type { Store } from "../store.js";
import type { NodeRow } from "../tables/records.js";
import type { KeyRow } from "../tables/resume-keys.js";

interface Candidate {
  readonly name: string;
  readonly weight: number;
  readonly node: NodeRow;
}

const SESSION_SEED = 0x53455353;
const KEY_SEED = 0x4b455953;

/**
 * Nodes that may take over sessions: ours, up, not cordoned or draining. When every node that is up is cordoned they may
 * all the same: a session without an owner is worse than one on a node that should get no new ones.
 */
export function sessionCandidates({ nodes }: Store, except: string): Candidate[] {
  const up = [...nodes.values()].filter((node) => node.up && !node.r.foreign && node.r.name !== except);
  const open = up.filter((node) => !node.r.cordoned && !node.r.draining);
  return (open.length > 0 ? open : up).map(candidate);
}

export { certificateOf, groupOf };

/** Whether a node could serve the keys of `owner`. */
export function isPeerOf(node: v1.INodeRecord, owner: v1.INodeRecord): boolean {
  return node.name !== owner.name && node.foreign === owner.foreign && groupOf(node) === groupOf(owner);
}

/** Nodes that may take over the keys of a file server. */
export function keyCandidates({ nodes }: Store, of: NodeRow): Candidate[] {
  return [...nodes.values()]
    .filter((node) => node.up && isPeerOf(node.r, of.r))
    .filter(({ r }) => !r.cordoned && !r.leaving && !r.callsOnly)
    .map(candidate);
}

/** The node for a session, or for anything else with a number. */
export function placeNumber(candidates: readonly Candidate[], number: number): NodeRow | null {
  return rendezvous(hashNumber(number, SESSION_SEED), candidates)?.node ?? null;
}

/** The node for a resume key or a handle. */
export function placeText(candidates: readonly Candidate[], text: string): NodeRow | null {
  return rendezvous(hashText(text, KEY_SEED), candidates)?.node ?? null;
}

/** The heir of a resume key. One with an alarm goes to a server that rings it, if there is any. */
export function placeKey(candidates: readonly Candidate[], { key, alarmMs }: KeyRow): NodeRow | null {
  const ringing = alarmMs === 0 ? [] : candidates.filter(({ node }) => !usesKeysService(node.r));
  return placeText(ringing.length > 0 ? ringing : candidates, key);
}

function candidate(node: NodeRow): Candidate {
  return { name: node.r.name, weight: node.r.weight, node };
}
