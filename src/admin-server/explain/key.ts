import { PRIVATE_KEYS } from "../../access/views.js";
import { theKey } from "../../coordinator/key-plan.js";
import { EventKind, groupOf, isInItem, isPeerOf, type KeyHead, type NodeRecord } from "../../state/index.js";
import { HoldfastError } from "../../wire/errors.js";
import { count, num, size } from "../../wire/format.js";
import { v1 } from "../../wire/index.js";
import { keyEndMs } from "../../wire/key-end.js";
import { alarmText, KEPT } from "../../wire/key-entries.js";
import { quoted } from "../../wire/shell.js";
import { isOperationStep, operationStep, reply, span, step, stepOf } from "./text.js";
import type { ExplainWorld, Step } from "./world.js";

type Verdict = { text: string; next: string };

/** Explains who owns a resume key, how it came there, and what it waits for. It never shows the key's state. */
export function explainKey(world: ExplainWorld, name: string): v1.IExplainReply {
  const steps = keyChain(world, name);
  const shown = `Key ${JSON.stringify(name)}`;
  if (world.state.key(name) === undefined && steps.length > 0)
    return reply(steps, `${shown} is gone, with its state.`, "holdfast keys");
  const key = theKey(world.state, name);
  if (world.showsKeysOf?.(key.owner ?? "") === false) throw HoldfastError.fromDetail(PRIVATE_KEYS);
  if (steps.length === 0)
    steps.push(
      step(
        num(key.ownedRevision),
        0,
        `${key.owner} got the key; this node no longer has the events since then`,
      ),
    );
  for (const { id, begunRevision, owner } of world.state.effectsOfKey(name))
    steps.push(step(begunRevision, 0, `effect ${id} has an intent but no outcome yet, at ${owner}`));
  const { text, next } = keyStateOf(world, key);
  return reply(
    steps,
    `${shown}, epoch ${num(key.epoch)}, version ${num(key.version)}: ${text}${storedText(key)}`,
    next,
  );
}

function storedText({ entryCount, entryBytes, state, alarmMs }: v1.IResumeKeyRecord): string {
  const entries = entryCount === 1 ? "1 entry" : `${entryCount} entries`;
  const stored = ` It has ${size(num(entryBytes) + (state?.length ?? 0))}${entryCount ? `, in ${entries}` : ""}.`;
  const alarm = alarmMs === KEPT ? " It is a kept task." : ` Its alarm is at ${alarmText(num(alarmMs))}.`;
  return (entryCount || state?.length ? stored : "") + (alarmMs ? alarm : "");
}

function keyChain({ events }: ExplainWorld, name: string): Step[] {
  const steps: Step[] = [];
  for (const event of events) {
    if (isOperationStep(event) && event.operation?.items?.some(({ key }) => key === name))
      steps.push(operationStep(event));
    // A move is told to both servers, and a recall is repeated.
    else if (event.key?.key === name && steps.at(-1)?.text !== textOf(event))
      steps.push(stepOf(event, textOf(event)));
  }
  return steps;
}

function textOf({ kind, text, key }: v1.IEvent): string {
  const hasNewEpoch = kind === EventKind.keyMoved || kind === EventKind.keyClaimed;
  return `${text ?? ""}${hasNewEpoch ? `, epoch ${num(key?.epoch)}` : ""}`;
}

function keyStateOf(world: ExplainWorld, key: v1.IResumeKeyRecord): Verdict {
  const owner = world.state.node(key.owner ?? "") as NodeRecord;
  const endMs = keyEndMs(key);
  const expires = endMs === Infinity ? "" : ` It expires in ${span(Math.max(0, endMs - world.nowMs))}.`;
  if (owner.status !== v1.NodeStatus.NODE_UP || owner.incarnation !== key.ownerIncarnation)
    return {
      text: `orphaned, since its owner ${owner.name} has ended.${expires || " It does not expire."}`,
      next: `start a server of ${groupText(owner)}`,
    };
  const effects = world.state.effectsOfKey(key.key ?? "");
  const blocking = effects.find(({ unresolved }) => unresolved);
  if (blocking !== undefined)
    return {
      text: `blocked, since ${owner.name} cannot resolve the intent of effect ${blocking.id}: ${blocking.unresolved}`,
      next: `repair that, and ${owner.name} goes on by itself; or give the effect up: holdfast keys drop-intent ${quoted(key.key ?? "")}`,
    };
  const moving = [...world.state.operations()].find(
    ({ state, items }) => state === "running" && items.some((item) => isInItem(key as KeyHead, item)),
  );
  if (moving !== undefined)
    return {
      text: `operation ${moving.id} waits for ${owner.name} to release it.`,
      next: `holdfast ops wait ${quoted(moving.id)}`,
    };
  return {
    text: `owned by ${owner.name}${owner.grpcAddress && ` at ${owner.grpcAddress}`}, of ${groupText(owner)}.${expires}`,
    next:
      effects.length === 0
        ? "no action needed"
        : `wait for the effect; if it does not end, see the log of ${owner.name}`,
  };
}

function groupText(node: NodeRecord): string {
  return groupOf(node) === "" ? "no group" : `the group ${groupOf(node)}`;
}

/** The same for a foreign file server. */
export function serverStateOf({ state }: ExplainWorld, node: NodeRecord): Verdict {
  const { keys } = state.loadOf(node.name);
  const name = quoted(node.name);
  const server = `a file server of ${groupText(node)}, with ${count(keys, "key")}`;
  const why = node.reason ? ` (${node.reason})` : "";
  if (node.status !== v1.NodeStatus.NODE_UP) {
    const hasPeer = [...state.nodes()].some(
      (other) => other.status === v1.NodeStatus.NODE_UP && isPeerOf(other, node),
    );
    return {
      text: `${server}; down${why}.${keys > 0 && !hasPeer ? " No peer is up to take them over." : ""}`,
      next: `start it again; if it is gone for good: holdfast nodes remove ${name}`,
    };
  }
  if (!node.cordoned)
    return { text: `${server}; up.`, next: `no action needed; holdfast keys --node ${name}` };
  return {
    text: `${server}; up and ${node.draining ? "draining" : "cordoned"}${why}: it inherits no keys.`,
    next: `holdfast uncordon ${name}`,
  };
}
