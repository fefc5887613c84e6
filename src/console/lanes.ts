import type { EventRow } from "../admin/merge-events.js";
import type { Lane, LaneState } from "./picture.js";

export const HOUR_MS = 3_600_000;

/** Kinds of event from which the lanes are drawn. */
export const LANE_KINDS = [
  "node-up",
  "node-down",
  "node-left",
  "leader-elected",
  "leader-changed",
  "leader-lost",
];
/** A change of which no event tells is drawn as this old. */
const UNTOLD_MS = 1_000;

/** A node comes, goes, begins to lead or ends that. */
interface Step {
  readonly kind: string;
  readonly node: string;
  readonly atMs: number;
}

/** A dead leader has taken its own events along, but the others have noted whom they followed. */
function stepsOf({ kind, node, text, time, seenBy }: EventRow): Step[] {
  if (time === null) return [];
  const atMs = Date.parse(time);
  if (kind === "leader-lost") return seenBy.map((each) => ({ kind, node: each, atMs }));
  if (kind !== "leader-changed") return [{ kind, node, atMs }];
  return [{ kind: "leader-elected", node: text.replace(/ leads in term .*/, ""), atMs }];
}

/** Without a quorum, no event says that a node is down. The last loss of the leader tells when it went. */
function untoldDeaths(nodes: readonly Known[], steps: readonly Step[], nowMs: number): Step[] {
  const lost = steps.findLast(({ kind }) => kind.startsWith("leader-"));
  const atMs = lost?.kind === "leader-lost" ? lost.atMs : nowMs - UNTOLD_MS;
  return nodes.flatMap(({ name, up }) => {
    const last = steps.findLast(({ kind, node }) => node === name && isPresence(kind));
    if (up || (last !== undefined && last.kind !== "node-up")) return [];
    return [{ kind: "node-down", node: name, atMs: Math.max(atMs, last?.atMs ?? 0) }];
  });
}

const isPresence = (kind: string) => kind.startsWith("node-");
const inOrder = (a: Step, b: Step) => a.atMs - b.atMs;

interface Known {
  readonly name: string;
  readonly up: boolean;
  readonly leads: boolean;
  /** Null for a node that does not respond. */
  readonly upMs: number | null;
}

/**
 * What each node was in the last hour: present, leading, or away. Nothing is
 * said of the time before a node was first there. Its `node-up` may be missing
 * or have no time, so a lane never begins before the oldest event.
 */
export function lanes(nodes: readonly Known[], events: readonly EventRow[], nowMs: number): Lane[] {
  const told = events.flatMap(stepsOf).sort(inOrder);
  const timed = [...told, ...untoldDeaths(nodes, told, nowMs)].sort(inOrder);
  const fromMs = Math.max(nowMs - HOUR_MS, told[0]?.atMs ?? 0);
  return nodes.map((node) => {
    const presence = timed.filter(({ kind, node: of }) => isPresence(kind) && of === node.name);
    const elections = timed.filter(({ kind }) => kind === "leader-elected");
    let up = presence.length === 0 ? node.up : presence[0]?.kind !== "node-up";
    let known = up || presence.length === 0;
    let leads = elections.length === 0 && node.leads;
    let sinceMs = presence.length === 0 ? Math.max(fromMs, nowMs - (node.upMs ?? 0)) : fromMs;
    const parts: { fromMs: number; toMs: number; state: LaneState }[] = [];
    const stateNow = (): LaneState => (!up ? "away" : leads ? "leads" : "up");
    const until = (atMs: number) => {
      const last = parts.at(-1);
      if (atMs <= sinceMs) return;
      if (!known) sinceMs = atMs;
      else if (last?.state === stateNow()) last.toMs = atMs;
      else parts.push({ fromMs: sinceMs, toMs: atMs, state: stateNow() });
      sinceMs = atMs;
    };
    for (const event of timed) {
      const mine = event.node === node.name;
      if (!mine && event.kind !== "leader-elected") continue;
      until(Math.min(event.atMs, nowMs));
      if (!isPresence(event.kind)) leads = mine && event.kind === "leader-elected";
      else {
        leads &&= event.kind === "node-up";
        up = event.kind === "node-up";
        known = true;
      }
    }
    until(nowMs);
    return { node: node.name, parts };
  });
}
