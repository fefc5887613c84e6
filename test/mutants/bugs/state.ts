import type { Bugs } from "../bug.js";

/** Known bugs of the state machine. */
export const STATE_BUGS = {
  epochUnchecked: {
    rule: "D4",
    breaks: "a command with a stale epoch is executed",
    patches: [
      ["state/steps/fence.js", "if ((fence?.epoch ?? 0) !== r.epoch)", "if (false)"],
      ["state/steps/fence.js", "if (!isOwner)", "if (false)"],
    ],
  },
  ownerUnchecked: {
    rule: "D4",
    breaks: "a command from a node that does not own the session is executed",
    patches: [["state/steps/fence.js", "if (!isOwner)", "if (false)"]],
  },
  lockDuringTakeover: {
    rule: "C5",
    breaks: "locks and opens are granted before the new owner has resolved what it inherited",
    patches: [
      ["state/steps/fence.js", "if (r.takenOver && !options.whileTakenOver)", "if (false)"],
      ["state/retry.js", "|| r.takenOver", ""],
    ],
  },
  replyForgottenOnTakeover: {
    rule: "B6",
    breaks: "stored replies are dropped when a session changes its owner",
    patches: [
      [
        "state/steps/ownership.js",
        "if (!r.takenOver) tx.wakeSession(session);",
        "for (const slot of session.slots?.values() ?? []) tx.store.drop(slot); session.slots = null; if (!r.takenOver) tx.wakeSession(session);",
      ],
    ],
  },
  replyNotStored: {
    rule: "B6",
    breaks: "the reply is not stored with its effect, so that a repeat executes again",
    patches: [
      ["state/steps/reply-cache.js", "if (!isRetryable(result.error) && !session.gone)", "if (false)"],
    ],
  },
  requestMismatchIgnored: {
    rule: "B6",
    breaks: "another payload under a known request id gets the stored reply",
    patches: [["state/steps/reply-cache.js", "if (!isSame && !mayDiffer)", "if (false)"]],
  },
  replayExecutesAgain: {
    rule: "B2",
    breaks: "a create with the replay flag is executed as if it were new",
    patches: [
      [
        "state/commands/opens.js",
        "const replay = respondToReplay(tx, session, command);",
        "const replay = null;",
      ],
    ],
  },
  replayAfterUse: {
    rule: "B2",
    breaks: "a replay is answered although the handle was used already",
    patches: [
      [
        "state/steps/replaying.js",
        "const state = guidState(session, handle);",
        'let state = guidState(session, handle); if (state === "used" && command.replay) state = "eligible-here";',
      ],
    ],
  },
  tombstoneForgotten: {
    rule: "B2",
    breaks: "a closed handle leaves nothing behind, so that its replay creates a second one",
    patches: [["state/steps/closing.js", "store.handles.bury(handle);", "return removeHandle(tx, handle);"]],
  },
  lockBucketNotStored: {
    rule: "B3",
    breaks: "a lock is stored without its sequence bucket",
    patches: [["state/steps/locking.js", "if (!hasBucket(tx, handle, command)) return;", "return;"]],
  },
  lockRollbackMissing: {
    rule: "B3",
    breaks: "an array of locks that fails in the middle keeps its first locks",
    patches: [
      [
        "state/steps/locking.js",
        "if (isLocked(tx, handle, taken, lock)) {",
        "if (isLocked(tx, handle, taken, lock)) { if (taken.length > 0) addLocks(tx, handle, taken);",
      ],
    ],
  },
  lockOverlapOffByOne: {
    rule: "F2",
    breaks: "a lock that begins on the last byte of another does not conflict",
    patches: [
      [
        "state/rules/lock-conflict.js",
        "if (bLength === 0) return aOffset < bOffset && bOffset < aOffset + aLength; return aOffset < bOffset + bLength && bOffset < aOffset + aLength;",
        "if (bLength === 0) return aOffset < bOffset && bOffset < aOffset + aLength; return aOffset < bOffset + bLength - 1 && bOffset < aOffset + aLength - 1;",
      ],
    ],
  },
  lockSharedConflictMissed: {
    rule: "F2",
    breaks: "a shared lock of another open does not stop an exclusive one",
    patches: [
      [
        "state/rules/lock-conflict.js",
        "return rangesMeet(held, wanted);",
        "return (held.exclusive || sameOpen) && rangesMeet(held, wanted);",
      ],
    ],
  },
  lockWaiterOvertaken: {
    rule: "F2",
    breaks: "a new lock is granted although somebody waits for the range already",
    patches: [["state/steps/locking.js", "if (tx.store.pending.byId.size === 0)", "if (true)"]],
  },
  lockWithoutPrepare: {
    rule: "F2",
    breaks: "a lock is granted before other nodes that have the file open enforce it",
    patches: [
      [
        "state/steps/locking.js",
        "(other) => isMandatoryFor(other, handle)",
        "(other) => isMandatoryFor(other, handle) && other.ownerNode === handle.ownerNode",
      ],
    ],
  },
  shareCheckOneWay: {
    rule: "F1",
    breaks: "only what the existing open denies is checked, not what the new one denies",
    patches: [["state/rules/share-mode.js", "return denied(held, a.share);", "return false;"]],
  },
  disconnectedUnprotected: {
    rule: "C5",
    breaks: "a disconnected persistent handle does not hold off others",
    patches: [
      [
        "state/steps/holders.js",
        "function absentHolders(tx, holders, aspirant) {",
        "function absentHolders(tx, holders, aspirant) { return null;",
      ],
    ],
  },
  storedBreakLost: {
    rule: "C6",
    breaks: "a break for an absent lease holder is forgotten instead of stored",
    patches: [
      ["state/steps/breaks.js", "storeBreak(tx, lease, lease.r.state & rule.to);", ""],
      ["state/steps/resuming.js", "if (lease !== undefined)", "if (false)"],
    ],
  },
  breakWithoutWait: {
    rule: "F3",
    breaks: "an open is granted before the lease that it breaks was acknowledged",
    patches: [
      [
        "state/steps/breaks.js",
        "if (breakOne(tx, lease, operation)) waiting.push(lease);",
        "breakOne(tx, lease, operation);",
      ],
      [
        "state/steps/holders.js",
        'breakOne(tx, lease, "share-conflict")',
        'breakOne(tx, lease, "share-conflict") && false',
      ],
    ],
  },
  directoryLeaseKept: {
    rule: "F3",
    breaks: "a name that comes, goes or changes in a directory ends no lease of it",
    patches: [
      [
        "state/steps/breaks.js",
        "function breakDirectory(tx, share, path, client, parentKey) {",
        "function breakDirectory(tx, share, path, client, parentKey) { return;",
      ],
    ],
  },
  directoryLeaseOfSizes: {
    rule: "F3",
    breaks: "a change of size, attributes or times ends no lease of the directory",
    patches: [
      [
        "state/steps/finishing.js",
        "noteChangedBy(tx, effect, handleOfEffect(tx, effect)?.path ?? effect.r.path);",
        "",
      ],
    ],
  },
  delegationNotRecalled: {
    rule: "C9",
    breaks: "another session opens a file in a delegated directory without a recall",
    patches: [["state/steps/open-rules.js", "recallBeforeOpen(tx, command);", "null;"]],
  },
  parentKeyIgnored: {
    rule: "F3",
    breaks: "the lease of the directory that the actor names as its own ends too",
    patches: [
      [
        "state/steps/breaks.js",
        'if (parentKey !== "" && lease.key === parentKey && (lease.client === client || tx.has("fsaDirectoryLeases")))',
        "if (false)",
      ],
    ],
  },
  directoryLeasedForWriting: {
    rule: "F3",
    breaks: "a directory is leased for writing",
    patches: [["state/rules/lease-grant.js", "situation.directory ? ~LeaseBit.write : 7", "7"]],
  },
  leaseEpochStands: {
    rule: "C6",
    breaks: "the epoch of a lease does not count its changes",
    patches: [["state/steps/lease-rows.js", "lease.r.epoch = (lease.r.epoch + 1) & 0xffff;", ""]],
  },
  expireWithoutIncarnation: {
    rule: "A8",
    breaks: "an expiry that was overtaken by a reconnect is executed",
    patches: [
      ["state/commands/closes.js", "if (handle.isConnected || !same)", "if (false)"],
      ["state/commands/closes.js", "if (deadline === 0 || tx.nowMs < deadline)", "if (false)"],
      ["state/commands/sessions.js", "if (r.connected || !same)", "if (false)"],
    ],
  },
  expireEarly: {
    rule: "A7",
    breaks: "a handle may expire before its promised timeout",
    patches: [
      ["state/commands/closes.js", "if (deadline === 0 || tx.nowMs < deadline)", "if (false)"],
      ["state/commands/sessions.js", "if (tx.nowMs < r.deadlineMs)", "if (false)"],
      [
        "state/due.js",
        "function dueCommands(store, nowMs, limit) {",
        "function dueCommands(store, nowMs, limit) { nowMs += 300;",
      ],
    ],
  },
  deleteOnCrash: {
    rule: "C3",
    breaks: "delete-on-close fires because a server died",
    patches: [["state/steps/closing.js", "lost: false", "lost: true"]],
  },
  deleteMarkLostAtExpiry: {
    rule: "A8",
    breaks: "a handle that expires does not delete its marked file",
    patches: [["state/steps/closing.js", "expired: true", "expired: false"]],
  },
  principalUnchecked: {
    rule: "A6",
    breaks: "a session or handle is resumed by another principal",
    patches: [
      [
        "state/steps/replaying.js",
        "function hitProblem(tx, session, command, handle) { if (handle.principal !== session.r.principal)",
        "function hitProblem(tx, session, command, handle) { if (false)",
      ],
      ["state/commands/opens.js", "if (handle.principal !== session.r.principal)", "if (false)"],
      ["state/commands/sessions.js", "if (!isClient)", "if (false)"],
    ],
  },
  stealConnected: {
    rule: "A6",
    breaks: "a handle that is still connected can be resumed elsewhere",
    patches: [["state/commands/opens.js", "if (handle.isConnected && !mayLeave)", "if (false)"]],
  },
  renameAboveOpen: {
    rule: "F4",
    breaks: "a directory with open handles below it can be renamed",
    patches: [
      [
        "state/steps/effects.js",
        "function noneBelow(tx, attempt) {",
        "function noneBelow(tx, attempt) { return null;",
      ],
    ],
  },
  tailOpen: {
    rule: "C4",
    breaks: "others write behind the place where an unresolved append or cut may still be taken back",
    patches: [
      ["state/steps/write-barriers.js", 'if (fileId === "")', "if (true)"],
      [
        "state/steps/write-barriers.js",
        "function nodesToClose(tx, call, isParked) {",
        "function nodesToClose(tx, call, isParked) { return [];",
      ],
    ],
  },
  staleObservationAccepted: {
    rule: "C4",
    breaks: "an open that looked at the file system before a name change is executed",
    patches: [
      [
        "state/steps/open-rules.js",
        "if (changedSince(tx, share, path, command.observed?.revision ?? 0))",
        "if (false)",
      ],
      ["state/steps/effects.js", "if (seen === 0)", "if (true)"],
    ],
  },
  effectNotHandedOver: {
    rule: "C4",
    breaks: "unresolved effects stay with a dead owner",
    patches: [
      [
        "state/steps/ownership.js",
        "function reownEffects(tx, node, heir) {",
        "function reownEffects(tx, node, heir) { return;",
      ],
    ],
  },
  rendezvousByMember: {
    rule: "H 18",
    breaks: "the new owner depends on something that differs between members",
    patches: [
      [
        "state/rules/rendezvous.js",
        "let bestDraw = 0;",
        "let bestDraw = 0; rendezvous.calls = (rendezvous.calls ?? 0) + 1; key ^= rendezvous.calls;",
      ],
    ],
  },
  appInstanceVersionIgnored: {
    rule: "D3",
    breaks: "an application instance with an old version takes the file over",
    patches: [
      [
        "state/steps/app-instance.js",
        "if (isNewer(instance, handle.extras?.appInstance ?? {}))",
        "if (true)",
      ],
    ],
  },
  soleNotRecalled: {
    rule: "C8",
    breaks: "others are judged by a handle whose close its owner may have acknowledged",
    patches: [["state/steps/sole.js", "if (first === undefined)", "if (true)"]],
  },
} as const satisfies Bugs;

/** In commands that only nodes of earlier versions send. No simulated node does, so only the model tests find them. */
export const LEGACY_STATE_BUGS = {
  heldByNobody: {
    rule: "old logs",
    breaks: "a file in a delegated directory is opened by others at once",
    patches: [["state/rules/effect-conflict.js", "EFFECT_HOLD]: NAME", "EFFECT_HOLD]: NOTHING"]],
  },
} as const satisfies Bugs;
