/** The plan of a transfer of resume keys: one key, or all of a foreign file server. It has one item. */
import { groupOf, isPeerOf, type NodeRecord, type StateView } from "../state/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { count } from "../wire/format.js";
import { v1 } from "../wire/index.js";
import { restartNotes } from "../wire/run-labels.js";
import { usesKeysService } from "../wire/server-record.js";
import { quoted } from "../wire/shell.js";
import {
  checkSelection,
  FORCED_RELEASE_MS,
  hashOf,
  isDrained,
  operationsInTheWay,
  targetRejection,
  whyNot,
} from "./transfer-plan.js";

export function isAboutKeys(state: StateView, { key, node }: v1.ITransferRequest): boolean {
  return Boolean(key) || state.node(node ?? "")?.foreign === true;
}

/** Throws UNKNOWN_KEY. */
export function theKey(state: StateView, name: string): v1.IResumeKeyRecord {
  const key = state.key(name);
  if (key !== undefined) return key;
  throw new HoldfastError(ErrorCode.UNKNOWN_KEY, `there is no resume key ${JSON.stringify(name)}`, {
    next: "holdfast keys",
  });
}

/** As `planTransfer`. */
export function planKeyTransfer(
  state: StateView,
  request: v1.ITransferRequest,
  revision: number,
  leaseLeftMs?: (node: string) => number,
): v1.ITransferPlan {
  checkSelection(state, request);
  const key = request.key ? theKey(state, request.key) : null;
  const owner = state.node(key?.owner ?? request.node ?? "") as NodeRecord;
  const keys = key === null ? state.loadOf(owner.name).keys : 1;
  const candidates = judge(state, owner, key, request);
  const blockers = unexpected(owner, key, request);
  const notes = isDrained(state, request)
    ? []
    : [`${owner.name} then gets no new keys until holdfast uncordon ${quoted(owner.name)}`];
  const items: v1.IOperationItem[] = [];
  const [leastLoaded] = candidates
    .flatMap(({ node, accepted }) => (accepted && node ? node : []))
    .sort((a, b) => state.loadOf(a).keys - state.loadOf(b).keys);
  if (keys > 0 && owner.name !== request.to) {
    const to = key === null ? (request.to ?? "") : (leastLoaded ?? "");
    if (leastLoaded === undefined)
      blockers.push(
        `no server may take the keys of ${owner.name}${whyNot(candidates, owner.name, request.to)}`,
      );
    else items.push({ from: owner.name, to, key: key?.key ?? "", keys, epochBefore: key?.epoch ?? 0 });
  }
  const plan = { hash: hashOf(request, items), items, candidates, blockers, notes, revision };
  if (items.length === 0) return { ...plan, noChange: blockers.length === 0 && isDrained(state, request) };
  notes.push(...restartNotes(owner));
  const rivals = operationsInTheWay(state, items);
  const isUp = owner.status === v1.NodeStatus.NODE_UP;
  if (request.force) {
    notes.push(...rivals.map((id) => `operation ${id} is moving the same keys, and is cancelled`));
    if (!isUp) return plan;
    notes.push(revocationNote(owner, key === null ? 0 : state.loadOf(owner.name).keys - 1));
    const askedMs = owner.handsOverKeys ? FORCED_RELEASE_MS : 0;
    return { ...plan, expectedWaitMs: askedMs + Math.ceil(leaseLeftMs?.(owner.name) ?? 0) };
  }
  blockers.push(...rivals.map((id) => `operation ${id} is moving the same keys`));
  if (!isUp || owner.handsOverKeys) return plan;
  blockers.push(`${owner.name} cannot be asked to release a key: it has registered without hands_over_keys`);
  return { ...plan, next: "stop that server, or add --force --reason TEXT, which revokes its lease" };
}

function judge(
  state: StateView,
  owner: NodeRecord,
  key: v1.IResumeKeyRecord | null,
  request: v1.ITransferRequest,
): v1.ICandidate[] {
  return [...state.nodes()]
    .filter((node) => node.foreign === owner.foreign || node.name === request.to)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map((node) => {
      const reason =
        node === owner ? "already owns it" : targetRejection(node, request, unfitness(node, owner, key));
      return { node: node.name, accepted: reason === "", reason };
    });
}

function unfitness(node: NodeRecord, owner: NodeRecord, key: v1.IResumeKeyRecord | null): string {
  if (!isPeerOf(node, owner)) return `not a server of the group ${JSON.stringify(groupOf(owner))}`;
  if (node.callsOnly) return "only calls objects, and serves none";
  if (node.leaving && node.status === v1.NodeStatus.NODE_UP) return "is leaving";
  return key?.alarmMs && usesKeysService(node) ? "uses the service Keys, which rings no alarms" : "";
}

function unexpected(
  owner: NodeRecord,
  key: v1.IResumeKeyRecord | null,
  request: v1.ITransferRequest,
): string[] {
  const wrong: string[] = [];
  if (request.expectOwner && owner.name !== request.expectOwner)
    wrong.push(`the owner is ${owner.name}, not ${request.expectOwner}`);
  if (request.expectEpoch && key?.epoch !== request.expectEpoch)
    wrong.push(
      key ? `the key is at epoch ${key.epoch}, not ${request.expectEpoch}` : "each key has its own epoch",
    );
  return wrong;
}

function revocationNote({ name, handsOverKeys }: NodeRecord, otherKeys: number): string {
  const revoked = handsOverKeys
    ? `it is asked to release; if it does not within ${FORCED_RELEASE_MS} ms, its lease is revoked`
    : "it cannot be asked to release, so its lease is revoked";
  const others = otherKeys === 0 ? "no other key" : `its ${count(otherKeys, "other key")} too`;
  return `${name} is up: ${revoked}. That ends its incarnation, and moves ${others}`;
}
