import { FORMAT_VERSION, clusterVersionOf, supports } from "../state/index.js";
import type { v1 } from "../wire/index.js";
import { commonVersion } from "./meetings.js";
import type { Member } from "./member.js";
import { propose, proposeFirst } from "./proposing.js";

/** Commands proposed at once when time has made them due. */
const DUE_BATCH_MAX = 200;
/** A wall clock that is off by less tells the time well enough. */
const DATE_OFF_MS = 1_000;
/** While something waits for time to pass, time is written into an idle log this often. */
const ADVANCE_TIME_MS = 1_000;

/**
 * What a leader does unasked, at each tick: writes the first record of a fresh cluster, raises its version as soon as all
 * members can apply a newer one, proposes what time has made due, and keeps cluster time in the log while something waits for
 * it. Every command names the incarnation of what it ends, so one that comes late, from a leader that has been replaced
 * meanwhile, does nothing.
 */
export function doDuties(member: Member): void {
  const { duties, role } = member;
  if (duties.underWay || !role.isLeader || member.stopping || member.dead !== null) return;
  if (!role.ready) return proposeFirst(member, bootstrap(member) ?? raiseLevel(member));
  const command =
    raiseLevel(member) ?? endPause(member) ?? endWhatIsDue(member) ?? setDate(member) ?? advanceTime(member);
  if (command === null) return;
  duties.underWay = true;
  void propose(member, command).then((result) => {
    duties.underWay = false;
    if (result.error) member.log.debug({ error: result.error }, "a periodic leader task failed");
    // Clients wait for the rest of a takeover: it goes on at once, not at the next tick.
    else if (continuesTakeover(command) || leavesKeysDue(command)) doDuties(member);
  });
}

function bootstrap({ machine, config }: Member): v1.ICommand | null {
  if (machine.cluster().clusterId !== "") return null;
  const { clusterId, initialMembers, shares } = config;
  return {
    initCluster: {
      clusterId,
      formatVersion: FORMAT_VERSION,
      members: [...initialMembers],
      shares: [...shares],
    },
  };
}

function raiseLevel(member: Member): v1.ICommand | null {
  const cluster = member.machine.cluster();
  const present = clusterVersionOf(cluster);
  if (present >= member.config.newestLevel) return null;
  const version = commonVersion(member);
  if (version <= present) return null;
  const clusterUid = cluster.uid || Buffer.from(member.random.bytes(16)).toString("hex");
  const isDated = supports({ level: version }, "datedTokens");
  return {
    raiseLevel: { level: version, clusterUid, ...(isDated && { wallMs: Math.round(member.clock.wallMs()) }) },
  };
}

/** The time is over for which an operator wanted no takeovers. */
function endPause({ machine, time, clock }: Member): v1.ICommand | null {
  const untilMs = Number(machine.cluster().pause?.untilMs ?? 0);
  return untilMs === 0 || time.now(clock.monotonicMs()) < untilMs ? null : { pauseTakeovers: { untilMs } };
}

function endWhatIsDue({ machine, time, clock }: Member): v1.ICommand | null {
  const nowMs = time.now(clock.monotonicMs());
  if (machine.nextDueMs() > nowMs) return null;
  const commands = machine.due(nowMs, DUE_BATCH_MAX);
  if (commands.length === 0) return null;
  return commands.length === 1 ? (commands[0] as v1.ICommand) : { batch: { commands } };
}

/** Cluster time stood still without a leader, and wall clocks are set: what events say of the date would be wrong. */
function setDate({ machine, time, clock, duties }: Member): v1.ICommand | null {
  const cluster = machine.cluster();
  const wallMs = Math.round(clock.wallMs());
  const toldMs = Number(cluster.zeroWallMs) + time.now(clock.monotonicMs());
  const sinceRevision = supports(cluster, "outages") ? duties.termBegan : 0;
  duties.termBegan = 0;
  const isRight = Math.abs(wallMs - toldMs) < DATE_OFF_MS && !cluster.awaitsDate;
  return isRight ? null : { advanceTime: { wallMs, sinceRevision } };
}

/** So that a change of leader lengthens deadlines by no more than this interval. */
function advanceTime({ machine, duties, clock }: Member): v1.ICommand | null {
  const { pause, grantWait } = machine.cluster();
  if (machine.nextDueMs() === Infinity && !pause && !grantWait) return null;
  return clock.monotonicMs() - duties.lastStampedMs >= ADVANCE_TIME_MS ? { advanceTime: {} } : null;
}

/** Takeovers come first in what is due. */
function continuesTakeover(command: v1.ICommand): boolean {
  const first = command.batch?.commands?.[0] ?? command;
  return Boolean(first.continueTakeover ?? first.moveKeys);
}

/** Resume keys and their entries may expire faster than one batch in each tick removes them. */
function leavesKeysDue({ batch }: v1.ICommand): boolean {
  const last = batch?.commands?.[DUE_BATCH_MAX - 1];
  return Boolean(last?.expireKey ?? last?.expireEntry);
}
