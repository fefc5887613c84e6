import { Violation } from "../../../src/testing/sim/index.js";
import type { CoreNode } from "./core-node.js";
import type { CoreWorld } from "./core-world.js";

/** A read on a healed group that takes longer than this was forgotten. */
const READ_TIMEOUT_US = 3_000_000;

/** Virtual time within which a healed group must have converged. */
export const LIVENESS_BOUND_US = 30_000_000;

/** Runs a healed group until all of its members agree and serve. */
export function converge(world: CoreWorld): void {
  const { sim } = world;
  const deadline = sim.nowUs + LIVENESS_BOUND_US;
  const begun = sim.nowUs;
  const writesBefore = world.oracle.acknowledgedWrites;
  const readsBefore = world.oracle.answeredReads;
  let why = "";
  while (sim.nowUs < deadline) {
    sim.runUntil(sim.nowUs + 250_000);
    retireOutsiders(world);
    const progress =
      world.oracle.acknowledgedWrites - writesBefore >= 3 && world.oracle.answeredReads - readsBefore >= 3;
    world.working = !progress;
    why = progress ? disagreement(world) : "no three fresh writes and reads were answered";
    if (why === "") {
      sim.tally.situation("converged after the faults");
      sim.trace.event(sim.nowUs, "converged", 0, sim.nowUs - begun, 0, 0);
      return;
    }
  }
  throw new Violation("liveness", `after ${LIVENESS_BOUND_US / 1e6} s without faults: ${why}`);
}

/** The leader of the highest term. */
export function latestLeader(world: CoreWorld): CoreNode | null {
  let best: CoreNode | null = null;
  let bestTerm = 0;
  for (const node of world.nodes()) {
    const status = node.member?.status();
    if (status === undefined || status.role !== "leader" || status.term < bestTerm) continue;
    best = node;
    bestTerm = status.term;
  }
  return best;
}

/** An operator stops what is no longer a member, and leaves a joint configuration that waits for it. */
function retireOutsiders(world: CoreWorld): void {
  const leader = latestLeader(world);
  if (leader === null) return;
  const status = leader.member?.status();
  if (status === undefined || status.lastIndex !== status.applied) return;
  const { config } = status;
  if (config.votersOutgoing.length > 0) {
    if (!config.autoLeave) world.operator.leaveJoint(leader);
    return;
  }
  if (leader.state.index < world.checks.ledger.last) return;
  for (const node of world.nodes()) {
    if (config.voters.includes(node.id) || config.learners.includes(node.id)) node.start();
    else node.crash(true);
  }
}

/** Why the group has not converged yet; empty when it has. */
function disagreement(world: CoreWorld): string {
  const leader = latestLeader(world);
  const status = leader?.member?.status();
  if (leader === null || status === undefined) return "nobody leads";
  const { config } = status;
  if (config.votersOutgoing.length > 0) return "the configuration is still joint";
  for (const id of [...config.voters, ...config.learners]) {
    const node = world.node(id);
    if (node === undefined || node.wiped) continue;
    const other = node.member?.status();
    if (other === undefined) return `member ${id} does not run`;
    if (other.role === "leader" && id !== leader.id) return `members ${leader.id} and ${id} both lead`;
    if (other.term !== status.term)
      return `member ${id} is in term ${other.term}, the leader in ${status.term}`;
    if (node.state.index !== status.lastIndex) {
      return `member ${id} has applied ${node.state.index}, the leader's log ends at ${status.lastIndex}`;
    }
    if (node.calls.oldestReadUs < world.sim.nowUs - READ_TIMEOUT_US)
      return `a read at member ${id} never ends`;
    if (node.state.digest !== leader.state.digest) return `member ${id} has another state`;
  }
  return "";
}
