import type { ConditionCode } from "../wire/conditions.js";
import { count } from "../wire/format.js";
import type { MoveView, NodeView } from "./picture.js";

/** What the sentence is made from. */
export interface Situation {
  readonly nodes: readonly NodeView[];
  readonly quorum: boolean;
  /** The worst first. */
  readonly conditions?: readonly { readonly code: string; readonly text: string }[];
  /** False for coordinators alone. */
  readonly hasFiles?: boolean;
  /** How many clients are blocked. */
  readonly waits: number;
  /** Why the first node does not answer: a certificate may be missing. */
  readonly silence?: string;
  /** The latest first. */
  readonly moves: readonly MoveView[];
  /** Sessions that are still on their way to another node, and from where. */
  readonly underWay: {
    /** Its node did not mean to give them away. */
    readonly failed: boolean;
    /** Only some of the node's sessions move. */
    readonly isTransfer?: boolean;
    readonly from: string;
    readonly to: readonly string[];
    readonly sessions: number;
  } | null;
}

/** The cluster's health in one sentence, and what follows from it. */
export function headlineOf(situation: Situation): { readonly headline: string; readonly lead: string } {
  const { nodes, quorum, underWay, moves } = situation;
  const up = nodes.filter(({ state }) => state !== "down").map(({ name }) => name);
  const down = nodes.filter(({ state }) => state === "down").map(({ name }) => name);
  if (up.length === 0)
    return {
      headline: "No node responds.",
      lead: situation.silence || "This is the last known state.",
    };
  if (!quorum)
    return {
      headline: down.length === 0 ? "The nodes are electing a leader." : `Only ${list(up)} ${is(up)} up.`,
      lead: `No quorum: ${situation.hasFiles === false ? "locks and keys" : "locks, keys and files"} cannot be taken or changed until ${down.length === 0 ? "a leader is elected" : `${list(down, "or")} returns`}.`,
    };
  const found = (wanted: ConditionCode) => situation.conditions?.find(({ code }) => code === wanted);
  if (found("NO_NODE_SERVES"))
    return { headline: "No node serves files.", lead: "Clients wait. Each node's reason is below." };
  if (found("NO_NODE_ACCEPTS_SESSIONS"))
    return {
      headline: "No node accepts sessions.",
      lead: "Programs cannot connect until you uncordon a node.",
    };
  const away = underWay !== null && down.includes(underWay.from);
  // Where a node that failed is back, clients that have not come yet have nothing to do.
  // Nor after a drain that has ended: the clients that it still waits for may be dead.
  const isMoving =
    underWay?.isTransfer || nodes.some(({ name, state }) => name === underWay?.from && state === "drained");
  if (underWay !== null && (away || (!underWay.failed && isMoving))) {
    const { from, to, sessions } = underWay;
    return {
      headline: `${from} ${away ? "stopped responding" : underWay.isTransfer ? "transfers sessions" : "is being drained"}.`,
      lead: `${list(to)} ${to.length === 1 ? "takes" : "take"} over ${count(sessions, "session")}.`,
    };
  }
  const spare = Math.ceil(nodes.length / 2) - 1 - down.length;
  const next =
    spare > 0
      ? `The cluster tolerates ${count(spare, down.length === 0 ? "node failure" : "more node failure")}.`
      : `If one more node fails, quorum is lost until ${down.length === 0 ? "it" : list(down, "or")} returns.`;
  if (down.length > 0) {
    const move = moves.find(({ from }) => from.length === 1 && from[0] === down[0]);
    const went = move === undefined ? "" : ` ${move.where}`;
    return { headline: `${list(down)} ${is(down)} down.${went}`, lead: next };
  }
  const orphans = found("KEYS_WITHOUT_SERVER");
  if (orphans) return { headline: "Resume keys have no server.", lead: `Clients wait: ${orphans.text}.` };
  const troubled = nodes.filter(({ problem }) => problem !== "");
  const all = nodes.length === 1 ? `${nodes[0]?.name} is up.` : `All ${words(nodes.length)} nodes are up.`;
  if (troubled.length > 0)
    return {
      headline: all,
      lead: `${list(troubled.map(({ name }) => name))} ${troubled.length === 1 ? "needs" : "need"} attention: see below.`,
    };
  const sessions = sum(nodes.map((node) => node.sessions));
  const files = sum(nodes.map((node) => node.files));
  const waiting =
    situation.waits === 0
      ? "No client is blocked."
      : `${count(situation.waits, "client")} ${situation.waits === 1 ? "is" : "are"} blocked.`;
  const load =
    situation.hasFiles === false ? "" : `${count(sessions, "session")} with ${count(files, "open file")}.`;
  return {
    headline: all,
    lead: `${load} ${waiting} ${nodes.length > 2 ? next : ""}`.trim(),
  };
}

function sum(values: readonly (number | null)[]): number {
  return values.reduce<number>((all, value) => all + (value ?? 0), 0);
}

function is(names: readonly string[]): string {
  return names.length === 1 ? "is" : "are";
}

/** "n1, n2 and n3". */
export function list(names: readonly string[], word = "and"): string {
  if (names.length < 2) return names[0] ?? "no node";
  return `${names.slice(0, -1).join(", ")} ${word} ${names.at(-1)}`;
}

function words(number: number): string {
  return (
    ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine"][number] ?? String(number)
  );
}
