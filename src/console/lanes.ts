import type { EventRow } from "../admin/merge-events.js";
import type { Lane, LaneState } from "./picture.js";

export const HOUR_MS = 3_600_000;

/** Kinds of event from which the lanes are drawn. */
export const LANE_KINDS = ["node-up", "node-down", "node-left", "leader-elected"];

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
  const timed = events
    .flatMap((event) => (event.time === null ? [] : [{ ...event, atMs: Date.parse(event.time) }]))
    .sort((a, b) => a.atMs - b.atMs);
  const fromMs = Math.max(nowMs - HOUR_MS, timed[0]?.atMs ?? 0);
  return nodes.map((node) => {
    const presence = timed.filter(({ kind, node: of }) => kind !== "leader-elected" && of === node.name);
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
      if (event.kind === "leader-elected") leads = mine;
      else {
        up = event.kind === "node-up";
        known = true;
      }
    }
    until(nowMs);
    return { node: node.name, parts };
  });
}
