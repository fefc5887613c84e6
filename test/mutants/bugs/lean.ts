import type { Bugs } from "../bug.js";

const COORDINATOR = "coordinator/coordinator.js";
const SERVE = "filenode/calls/serve.js";

/** Known bugs that need a node which is ill but not dead, or clients that race on one file. */
export const LEAN_BUGS = {
  laggingNodeKeepsLease: {
    rule: "node leases",
    breaks: "a node that cannot follow the log keeps its lease, and calls at healthy nodes wait for it",
    patches: [[COORDINATOR, "this.laggingNodes.tick();", ""]],
  },
  revocationNeverCleared: {
    rule: "node leases",
    breaks: "a minority's revocation stays, and costs the node its lease when another coordinator stops",
    patches: [
      [COORDINATOR, "mayReinstate: () =>", "mayReinstate: () => false &&"],
      ["coordinator/lease-promises.js", "reinstatable: true", "reinstatable: false"],
    ],
  },
  replayedRemovalOfNothing: {
    rule: "B6",
    breaks: "the replay of a removal succeeds although there is nothing to remove",
    patches: [
      [
        SERVE,
        "const staysFree =",
        "if (replay && error.code === ErrorCode.OBJECT_NAME_NOT_FOUND) return { done: {} }; const staysFree =",
      ],
    ],
  },
  renameThroughHandle: {
    rule: "B8",
    breaks: "the library opens a file to rename it, and its handle follows another client's rename",
    patches: [
      [
        "client/session.js",
        "const source = parsePath(from);",
        `const opened = await this.open(from, { access: 0x10080 });
        try { return await opened.rename(to, options); } finally { await opened.close(); }
        const source = parsePath(from);`,
      ],
    ],
  },
  closedHandleHidesAppend: {
    rule: "B8",
    breaks: "an append that was done gets FILE_CLOSED, because its handle has gone with its node",
    patches: [
      ["client/connection/call-book.js", "!call.uncertain || !mayLast", "true"],
      [SERVE, "return orDoneBefore(core, call, request, error);", "throw error;"],
    ],
  },
  failedStatRejectsReplay: {
    rule: "B8",
    breaks: "a copy of a call that meets a failed system call is rejected, whatever its other copies do",
    patches: [
      [
        SERVE,
        "if (isRetry) throw error;",
        "if (isRetry || error.code === ErrorCode.STORAGE_FAILED) throw error;",
      ],
    ],
  },
  rejectionNotStored: {
    rule: "B8",
    breaks: "a late copy of a rejected call is executed",
    patches: [[SERVE, "leavesIdFree(call, error);", "true;"]],
  },
  otherCallGetsResponse: {
    rule: "B8",
    breaks: "a call that its handler rejects gets the success of another call with its id",
    patches: [["filenode/calls/outcome.js", "!isSameCall(slot.callHash, call.hash)", "false"]],
  },
  fullMemberLeads: {
    rule: "succession",
    breaks: "a leader whose disk is nearly full stays, and all nodes reject opens and locks",
    patches: [["replica/succession.js", "!report.diskLow && reachesMajority", "reachesMajority"]],
  },
  slowLinkKeepsLease: {
    rule: "node leases",
    breaks:
      "a node that falls behind on a slow link keeps its lease, and calls at healthy nodes wait longer and longer",
    patches: [
      [
        "replica/peer-reports.js",
        "function fallsBehind(member, peer) {",
        "function fallsBehind(member, peer) { return false;",
      ],
    ],
  },
  leadershipGoesBackAndForth: {
    rule: "succession",
    breaks: "two members hand leadership to each other for as long as large packets do not reach the third",
    patches: [
      ["replica/succession.js", "hasMoved || heardReports(member).some(({ moved }) => moved)", "false"],
    ],
  },
  lateOpenEndsSession: {
    rule: "P1",
    breaks: "an open that the library has given up closes the POSIX session that it has opened since",
    patches: [
      [
        "filenode/calls/attach.js",
        "request.connectedBy ?? channelRevision",
        "request.connectedBy ?? core.revision",
      ],
    ],
  },
  lateCreateSessionEndsBoot: {
    rule: "P1",
    breaks: "the CREATE_SESSION of an NFS host's former boot ends its present one",
    patches: [["protocols/nfs/client.js", "this.host, this.aliveAt", "this.host, this.parts.revision()"]],
  },
  remountWithoutEviction: {
    rule: "fences",
    breaks: "a host mounts again while the writes of its crashed mount can still land",
    patches: [["fence/remounts.js", "await this.evict(client);", ";"]],
  },
  hungMountForced: {
    rule: "fences",
    breaks: "a host takes a mount that only hangs for one that has ended",
    patches: [["fence/remounts.js", "await point.hasEnded()", "true"]],
  },
  lateStoreRollsKeyBack: {
    rule: "resume keys",
    breaks: "a paused coordinator commits its copy of a store after a later one",
    patches: [["state/steps/key-fence.js", "sequence === 0 ||", "true ||"]],
  },
  keyEpochRepeats: {
    rule: "resume keys",
    breaks: "a key that is released and claimed again gets an epoch that it has had",
    patches: [["state/steps/key-rows.js", "retireKeyEpoch(tx, key.epoch);", ""]],
  },
  voidEffectRepeats: {
    rule: "resume keys",
    breaks: "a resolve that returns nothing counts as not done",
    patches: [
      [
        "client/keys/key-requests.js",
        "await this.resolve(stored.intent, context);",
        "(await this.resolve(stored.intent, context)) ?? NOT_DONE;",
      ],
    ],
  },
  leaseWithoutBarrier: {
    rule: "F10",
    breaks: "a write at a node that has not heard of a lease yet never breaks it",
    patches: [["state/steps/opening.js", '!tx.has("leaseBarriers")', "true"]],
  },
  nfsRecallLost: {
    rule: "P10",
    breaks: "the next node does not send the recall of an NFS delegation that began before its client came",
    patches: [["filenode/sessions/nfs-recalls.js", "session.notify({ leaseBreak: { key: handleId } });", ""]],
  },
  openPassesNfsDelegation: {
    rule: "P10",
    breaks: "an open for writing does not wait for the return of an NFS delegation",
    patches: [["state/steps/nfs-delegations.js", "!touchesContent(access)", "true"]],
  },
  appendPassesLock: {
    rule: "F2",
    breaks: "an append in flight changes a file under another client's exclusive lock",
    patches: [
      [
        "state/versions.js",
        "function supports(cluster, feature) {",
        'function supports(cluster, feature) { if (feature === "locksOrderEffects") return false;',
      ],
    ],
  },
} as const satisfies Bugs;

/** The ordinary mix of steps and faults reaches these too rarely. */
export const LEAN_APPEND_BUGS = {
  inheritedAppendUndrained: {
    rule: "F10",
    breaks: "a node that inherits a parked append takes back a write that it has acknowledged",
    patches: [
      ["state/steps/effects.js", 'tx.has("parkedBarrierDrains")', "false"],
      ["state/steps/effects.js", "drainWriters(tx, call,", "drainWriters(tx, { ...call, isEffect: true },"],
      [
        "state/steps/write-barriers.js",
        'isParked && tx.has("parkedBarrierDrains")',
        "isParked && !call.isEffect",
      ],
    ],
  },
} as const satisfies Bugs;
