import { hex, num } from "../../wire/format.js";
import { v1 } from "../../wire/index.js";
import { type EffectRecord, EventKind } from "../../state/index.js";
import type { Step } from "./world.js";

/** Steps per explanation; those between the first and the latest are omitted. */
const STEPS_MAX = 40;

/** An id as the lists show it: twelve digits are enough to find it again. */
export const shortId = (bytes: Uint8Array | null | undefined): string => hex(bytes).slice(0, 12);

/** "350 ms", "42 s", "3 min". */
export function span(ms: number): string {
  if (ms < 1_000) return `${Math.max(0, Math.round(ms))} ms`;
  return ms < 120_000 ? `${Math.round(ms / 1_000)} s` : `${Math.round(ms / 60_000)} min`;
}

/** "demo:/a/b". */
export const fileName = (share: string | null | undefined, path: string | null | undefined): string =>
  `${share ?? ""}:/${path ?? ""}`;

/** One step of a chain. */
export const step = (revision: number, clusterTimeMs: number, text: string): Step => ({
  revision,
  clusterTimeMs,
  text,
});

/** The step for an event. */
export const stepOf = (event: v1.IEvent, text = event.text ?? ""): Step => ({
  ...step(num(event.revision), num(event.clusterTimeMs), text),
  wallMs: num(event.wallMs),
});

/** Describes a file system operation: "rename demo:/a to demo:/b". */
function effectText(effect: EffectRecord): string {
  const kind = (v1.EffectKind[effect.kind] ?? "effect").replace("EFFECT_", "").toLowerCase();
  const target = effect.targetPath ? ` to ${fileName(effect.share, effect.targetPath)}` : "";
  return `${kind.replaceAll("_", " ")} ${fileName(effect.share, effect.path)}${target}`;
}

/** The step for a file system operation without an outcome. */
export function effectStep(effect: EffectRecord): Step {
  const text = `file system operation ${effect.id} has an intent but no outcome yet: ${effectText(effect)}, at ${effect.owner}`;
  return step(effect.begunRevision, 0, text);
}

/** The step in which an operation began, with its requester and reason, or in which it ended. */
export function operationStep(event: v1.IEvent): Step {
  const { kind, id, state, requestedBy, reason, error } = event.operation ?? {};
  const began = `began${requestedBy ? `, requested by ${requestedBy}` : ""}${reason ? ` (${reason})` : ""}`;
  const what = event.kind === EventKind.operationBegun ? began : state;
  return stepOf(event, `${kind} ${id} ${what}${error ? `: ${error}` : ""}`);
}

/** Whether an event is such a step. */
export const isOperationStep = ({ kind }: v1.IEvent): boolean =>
  kind === EventKind.operationBegun || kind === EventKind.operationEnded;

/** An explanation, shortened to fit a screen. */
export function reply(chain: readonly Step[], summary: string, next: string): v1.IExplainReply {
  const left = chain.length - STEPS_MAX;
  if (left <= 0) return { steps: [...chain], summary, next };
  const [first, ...rest] = chain as readonly [Step, ...Step[]];
  const kept = rest.slice(left + 1);
  const gap = rest[left] as Step;
  return {
    steps: [
      first,
      step(gap.revision, gap.clusterTimeMs, `... ${left + 1} earlier steps are omitted: holdfast events`),
      ...kept,
    ],
    summary,
    next,
  };
}
