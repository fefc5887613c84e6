import { realClock } from "../runtime/index.js";
import { v1 } from "../wire/index.js";
import type { CheckResult, HealthChecks } from "./health.js";
import type { NodeView } from "./node-state.js";
import { type Condition, type ConditionCode, lineOf } from "../wire/conditions.js";

/** Above this a restart is the better way: the loop is stuck in something that will not end. */
const LOOP_DEAD_MS = 10_000;

/** The lease has a check of its own. A stuck operation names a file, and the checks need no login. */
const NOT_IN_SHARES: readonly ConditionCode[] = ["LEASE_NOT_HELD", "NOT_SERVING", "OPERATION_STUCK"];

const isAboutShares = ({ code, severity }: Condition) =>
  severity === "error" && !NOT_IN_SHARES.includes(code);

/** The checks of /livez and /readyz. */
export function addHealthChecks(health: HealthChecks, view: NodeView): void {
  const { replica, loopDelay } = view;
  health.add("live", "event-loop", () => {
    const ms = loopDelay.percentileMs(99);
    return { ok: ms < LOOP_DEAD_MS, text: `p99 ${ms.toFixed(1)} ms late` };
  });
  health.add("live", "disk", () => {
    const { errors, fsyncP99Ms } = replica.status();
    return {
      ok: true,
      text: errors.length === 0 ? `fsync p99 ${fsyncP99Ms.toFixed(1)} ms` : errors.join("; "),
    };
  });
  health.add("ready", "not-stopping", () =>
    afterResponse(view, { ok: !view.stopping(), text: view.stopping() ? "stopping" : "running" }),
  );
  health.add("ready", "takes-part", () => {
    const { waitsFor } = replica.status();
    return { ok: waitsFor === "", text: waitsFor || "member of a cluster" };
  });
  health.add("ready", "linearizable-read", async () => {
    const began = realClock.monotonicMs();
    const revision = await replica.readBarrier(began + view.config.options.readyTimeoutMs);
    return { ok: true, text: `revision ${revision} in ${(realClock.monotonicMs() - began).toFixed(1)} ms` };
  });
  const { certificates } = view;
  if (certificates !== null)
    // Not a reason to be sent no traffic: connections that stand go on, and other nodes are no better off.
    health.add("ready", "certificate", () => ({
      ok: true,
      warns: certificates.problem() !== "",
      text: certificates.problem() || `${Math.floor(certificates.daysLeft())} days left`,
    }));
  if (!view.config.roles.includes("file-node")) return;
  health.add("ready", "node-lease", () => {
    const left = view.leaseLeftMs() ?? 0;
    const why = view.withheld();
    const not = why === "" ? "not held" : `not held: ${why}`;
    return { ok: left > 0, text: left > 0 ? `${Math.round(left)} ms left` : not };
  });
  // Doubts are told and take no node out of traffic: all of them may share the storage that is in doubt.
  health.add("ready", "shares", () => ({
    ok: true,
    text: view.conditions().filter(isAboutShares).map(lineOf).join("; ") || "nothing is wrong",
  }));
  health.add("ready", "registered", () => {
    const ok = replica.state.node(view.config.name)?.status === v1.NodeStatus.NODE_UP;
    if (ok && !view.hasStarted()) return { ok: false, text: "not listening for clients yet" };
    return { ok, text: ok ? "up" : "not registered as up" };
  });
  health.add("ready", "not-cordoned", () =>
    afterResponse(view, cordonCheck(view.config.name, [...replica.state.nodes()])),
  );
}

/** A planned departure sends the virtual IP away only when the graceful close of connections has ended, which takes seconds at most. */
export function afterResponse(view: Pick<NodeView, "needsAddress">, result: CheckResult): CheckResult {
  if (result.ok || !view.needsAddress()) return result;
  return { ok: true, warns: true, text: `closing SMB connections; ${result.text}` };
}

/**
 * The virtual IP has to leave a node that is cordoned or draining, as long as another one can take it. If none can, this one
 * stays ready: it must win against a node that is down.
 */
export function cordonCheck(name: string, nodes: readonly v1.INodeRecord[]): CheckResult {
  const isCordoned = ({ cordoned, draining }: v1.INodeRecord) => !!cordoned || !!draining;
  const own = nodes.find((node) => node.name === name);
  if (own === undefined || !isCordoned(own)) return { ok: true, text: "accepts new sessions" };
  const state = own.draining ? "draining" : "cordoned";
  const other = nodes.some(
    (node) => node.status === v1.NodeStatus.NODE_UP && !node.foreign && !isCordoned(node),
  );
  if (other) return { ok: false, text: `${state}; to use it again: holdfast uncordon ${name}` };
  return { ok: true, warns: true, text: `${name} is ${state}, and so is every other node that is up` };
}
