import { changeMembers } from "../../../src/admin-server/members.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { HoldfastError } from "../../../src/wire/errors.js";
import type { v1 } from "../../../src/wire/index.js";
import { memberOf } from "../cluster-world/cluster-node.js";
import { type LeanNode, note } from "./node.js";
import { SECOND_US } from "./outages.js";
import type { LeanWorld } from "./world.js";

function rejectionOnly(error: unknown): void {
  if (!(error instanceof HoldfastError)) throw error;
}

/** Asks the leader until its state shows that the request is done. A leader that dies meanwhile never responds. */
async function askUntil(
  world: LeanWorld,
  isDone: (leader: Leader) => boolean,
  ask: (leader: Leader) => Promise<unknown>,
): Promise<void> {
  for (; ; await world.pause(SECOND_US / 5)) {
    const leader = world.leader();
    if (leader === undefined) continue;
    if (isDone(leader)) return;
    await Promise.race([ask(leader).catch(rejectionOnly), world.pause(2 * SECOND_US)]);
  }
}

type Leader = NonNullable<LeanNode["replica"]>;

/** Adds a voter and removes another, whose process runs on. */
export async function replaceMember(world: LeanWorld, prng: Prng): Promise<void> {
  const change = async (action: string, { id }: LeanNode, isDone: (member?: v1.IMemberRecord) => boolean) => {
    await askUntil(
      world,
      ({ state, raft }) =>
        raft.status().config.votersOutgoing.length === 0 &&
        isDone([...state.members()].find(({ raftId }) => raftId === id)),
      (leader) => changeMembers(leader, { action, member: memberOf(id) }),
    );
    note(world.sim, `operator: ${action} n${id} is done`);
  };
  const old = prng.pick(world.nodes);
  const fresh = world.addNode(true);
  await change("add-learner", fresh, (member) => member !== undefined);
  fresh.start();
  await world.pause(prng.below(3 * SECOND_US));
  await change("promote", fresh, (member) => member !== undefined && !member.learner);
  await change("remove", old, (member) => member === undefined);
  old.retired = true;
  world.sim.tally.situation("member replaced");
}

/** Failovers gather sessions at one node, where few races are left. This moves one of them to a node that has none. */
export function rebalance(world: LeanWorld, sessionIds: readonly number[]): void {
  const owners = sessionIds.map((id) => world.leader()?.state.session(id)?.owner);
  const sessionId = sessionIds.find((_, i) => owners[i] && owners.indexOf(owners[i]) < i);
  const to = world.nodes.find(({ name, serves, paused }) => serves && !paused && !owners.includes(name));
  if (sessionId === undefined || !to?.transfers) return;
  const request = {
    operationId: `move-${world.sim.nowUs}`,
    sessionId,
    to: to.name,
    reason: "balance",
    requestedBy: "operator",
  };
  note(world.sim, `operator: moves session ${sessionId} to ${to.name}`);
  world.follow(to.transfers.begin(request).catch(rejectionOnly));
}

/** Moves one session away from a node by force, if it has any. Resolves when the session has left. */
export async function forceTransfer(world: LeanWorld, from: LeanNode): Promise<void> {
  const session = [...(world.leader()?.state.sessionsOf(from.name) ?? [])].find(
    ({ replacedBy }) => !replacedBy,
  );
  if (session === undefined) return;
  const { id, epoch } = session;
  const request = {
    operationId: "forced",
    sessionId: id,
    force: true,
    reason: "ill",
    requestedBy: "operator",
  };
  note(world.sim, `operator: forces session ${id} away from ${from.name}`);
  await askUntil(
    world,
    ({ state }) => state.session(id)?.epoch !== epoch || Boolean(state.session(id)?.replacedBy),
    async (leader) => {
      // A transfer fails if its target goes down. Only then is another one begun.
      const begun = [...leader.state.operations()].find((each) => each.id === request.operationId);
      if (begun?.error.endsWith("is not up")) request.operationId += "-again";
      await world.nodes.find(({ replica }) => replica === leader)?.transfers?.begin({ ...request });
    },
  );
  world.sim.tally.situation("session left an ill node after a forced transfer");
}
