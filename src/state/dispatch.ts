import type { Command, Decoded } from "../wire/decoded.js";
import { ErrorCode } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { closeHandleCommand, expireHandle, forceClose, useHandle } from "./commands/closes.js";
import {
  advanceTime,
  beginAnew,
  defineShare,
  initCluster,
  noteGroup,
  raiseLevel,
  resumeGrants,
  setMember,
} from "./commands/cluster.js";
import { setBlob, setDisposition } from "./commands/contents.js";
import { requestDelegation, returnDelegation, useDelegation } from "./commands/delegations.js";
import { downgradeHandle } from "./commands/downgrades.js";
import { beginEffect, finishEffect } from "./commands/effects.js";
import { expireEntry, updateKey } from "./commands/key-entries.js";
import { dropIntents, removeKeys, reportUnresolved } from "./commands/key-repairs.js";
import { handOverKey, moveKeys, recallKeys } from "./commands/key-transfers.js";
import { claimKey, expireKey, releaseKey, storeKey } from "./commands/keys.js";
import { ackLease, breakLeasesCommand, expireBreak, noteRecalls } from "./commands/leases.js";
import { cancelPending, lock, lockPrepared } from "./commands/locks.js";
import {
  acquireLock,
  expireLockClaim,
  forgetLockHolders,
  endLockProcess,
  recallLock,
  leaveLockQueue,
  moveLockSessions,
  releaseLock,
} from "./commands/named-locks.js";
import { reinstateNodeLease, revokeNodeLease } from "./commands/node-leases.js";
import { nodeDown, pauseTakeovers, registerNode, removeNode, scheduleNode } from "./commands/nodes.js";
import { openHandle, reconnectHandle } from "./commands/opens.js";
import { beginOperation, endOperation, noteFailover, notePauses } from "./commands/operations.js";
import { continueTakeover, freezeSession, moveSessionCommand, takeoverDone } from "./commands/owners.js";
import { rejectCall } from "./commands/rejections.js";
import { retryWoken } from "./retry.js";
import { groundOf } from "./rules/passing.js";
import {
  closeSession,
  connectSession,
  disconnectSession,
  expireSession,
  noteConnection,
  openSession,
  setClientRecord,
} from "./commands/sessions.js";
import { setUser } from "./commands/users.js";
import { moveVirtualIps } from "./commands/virtual-ips.js";
import { breakDirectories } from "./steps/breaks.js";
import { grantAfterLockFiles } from "./steps/named-locks.js";
import { fail, type Tx } from "./tx.js";

/** Names of all commands. */
export type CommandName = Exclude<keyof Command, "body">;

type Handlers = {
  readonly [N in CommandName]: (tx: Tx, command: NonNullable<Command[N]>) => v1.ICommandResult;
};

/** One handler a command. A command without one does not compile. */
const HANDLERS: Handlers = {
  initCluster,
  registerNode,
  nodeDown,
  revokeNodeLease,
  reinstateNodeLease,
  continueTakeover,
  scheduleNode,
  removeNode,
  advanceTime,
  setMember,
  defineShare,
  raiseLevel,
  beginAnew,
  resumeGrants,
  noteGroup,
  pauseTakeovers,
  setUser,
  moveVirtualIps,
  openSession,
  connectSession,
  noteConnection,
  setClientRecord,
  disconnectSession,
  closeSession,
  expireSession,
  takeoverDone,
  openHandle,
  reconnectHandle,
  closeHandle: closeHandleCommand,
  expireHandle,
  useHandle,
  downgradeHandle,
  setDisposition,
  lock,
  cancelPending,
  rejectCall,
  ackLease,
  noteRecalls,
  expireBreak,
  breakLeases: breakLeasesCommand,
  beginEffect,
  finishEffect,
  forceClose,
  setBlob,
  lockPrepared,
  requestDelegation,
  useDelegation,
  returnDelegation,
  claimKey,
  storeKey,
  updateKey,
  expireEntry,
  releaseKey,
  expireKey,
  recallKeys,
  handOverKey,
  moveKeys,
  reportUnresolved,
  dropIntents,
  removeKeys,
  beginOperation,
  freezeSession,
  moveSession: moveSessionCommand,
  endOperation,
  noteFailover,
  notePauses,
  acquireLock,
  releaseLock,
  endLockProcess,
  recallLock,
  leaveLockQueue,
  expireLockClaim,
  forgetLockHolders,
  moveLockSessions,
  batch,
};

/** Runs one command, and after it what follows for the directories of changed files, and the parked calls that it let go. */
export function dispatch(tx: Tx, command: Command): v1.ICommandResult {
  const name = nameOf(command);
  if (name === null)
    return fail(
      ErrorCode.UNSUPPORTED_VERSION,
      "the command is empty, or of a kind that this version does not know",
    );
  const handler = HANDLERS[name] as (tx: Tx, command: unknown) => v1.ICommandResult;
  tx.ground = groundOf(name, command);
  const result = handler(tx, command[name]);
  while (tx.changed.length > 0 || tx.woken.size > 0) {
    breakDirectories(tx);
    retryWoken(tx);
  }
  grantAfterLockFiles(tx);
  return result;
}

function nameOf(command: Command): CommandName | null {
  // Not "for in": it would list the absent ones of a decoded command's prototype as well, at each command.
  for (const name of Object.keys(command)) {
    if (Object.hasOwn(HANDLERS, name) && (command[name as CommandName] ?? null) !== null)
      return name as CommandName;
  }
  return null;
}

function batch(tx: Tx, command: Decoded<v1.IBatch>): v1.ICommandResult {
  const commands = command.commands;
  if (commands.length > limits.batchCommandsMax)
    return fail(
      ErrorCode.LIMIT_EXCEEDED,
      `${commands.length} commands; a batch has at most ${limits.batchCommandsMax}`,
    );
  let rejected = false;
  const results = commands.map((inner, i) => {
    if (rejected) return fail(ErrorCode.CANCELLED, "the first command of the batch was refused");
    if (inner.batch) return fail(ErrorCode.INVALID_ARGUMENT, "a batch in a batch");
    const result = dispatch(tx, inner);
    result.revision ??= tx.revision;
    if (i === 0) rejected = command.firstGuards === true && Boolean(result.error);
    return result;
  });
  return { batch: { results } };
}
