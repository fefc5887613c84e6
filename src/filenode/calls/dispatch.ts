import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { dropSession } from "../sessions/load-session.js";
import { callForAttributes } from "./attribute-handle.js";
import { whileNotInFlight, type Call, type Reply } from "./call.js";
import { checkTime, setInfoCall, statCall } from "./info.js";
import { spaceCall } from "./space.js";
import { fetchCall } from "./fetch.js";
import { flushCall, readCall, writeCall } from "./io.js";
import { listCall } from "./list.js";
import { ackLeaseCall, lockCall, posixLockCall, testLockCall } from "./lock.js";
import { downgradeCall } from "./downgrade.js";
import { linkCall, makeDirectoryCall, removeCall, renameCall } from "./names.js";
import { setAttributesCall } from "./posix-attributes.js";
import { discountHiddenNames, locateCall, mayHaveHiddenName, mknodCall, symlinkCall } from "./posix-names.js";
import { checkFileOfHandle, handleStateCall, setClientRecordCall } from "./posix-state.js";
import { targetOf } from "./target.js";
import { removeTreeCall } from "./remove-tree.js";
import { claimCall } from "./claim.js";
import { closeCall, syncForClose } from "./close.js";
import { openCall } from "./open.js";
import { reconnectCall } from "./reconnect.js";
import { callUnlogged, openUnlogged } from "./unlogged-read.js";
import { putCall, stageCall } from "./put.js";
import { resolveCall } from "./outcome.js";
import { authorize } from "./rights.js";
import { lookupCall } from "./security.js";
import { serve } from "./serve.js";
import { setHandleCall } from "./set-handle.js";
import { allocateCall, rangesCall, zeroCall } from "./sparse.js";

/** Dispatches a request to its handler. */
export function dispatch(core: NodeCore, call: Call, request: v1.IFileRequest): Promise<Reply> {
  return serve(core, call, request, runAuthorized);
}

function runAuthorized(core: NodeCore, call: Call, request: v1.IFileRequest): Promise<Reply> | Reply {
  return (call.session.record.posix ? runPosix : run)(core, call, authorize(core, call, request));
}

function runPosix(core: NodeCore, call: Call, request: v1.IFileRequest): Promise<Reply> | Reply {
  if (call.expected?.fileId) checkFileOfHandle(call, request);
  // Their replies describe no file.
  if (request.write || request.read || request.posixLock || request.handleState)
    return run(core, call, request);
  const share = targetOf(call.session, call.channel, request)?.share ?? "";
  checkTime((request.open ?? request.makeDirectory ?? request.setAttributes)?.posix?.created);
  const addChangeAttribute = core.changeAttributes.begin();
  return Promise.resolve(run(core, call, request)).then((reply) => {
    const one = (reply.stat ?? reply.open ?? reply.close)?.info;
    const infos = one ? [one] : (reply.list?.entries ?? []);
    addChangeAttribute(infos);
    return infos.some(mayHaveHiddenName) ? discountHiddenNames(core, share, infos).then(() => reply) : reply;
  });
}

/** The most frequent kinds come first. */
function run(core: NodeCore, call: Call, request: v1.IFileRequest): Promise<Reply> | Reply {
  const unlogged = callUnlogged(core, call, request) ?? callForAttributes(core, call, request);
  if (unlogged !== null) return unlogged;
  if (request.write) return writeCall(core, call, request.write);
  if (request.read) return readCall(core, call, request.read);
  if (request.open?.claimedDelegation?.length && call.authSys) return claimCall(core, call, request.open);
  if (request.open?.inPassing) return openUnlogged(core, call, request.open);
  if (request.open) return openCall(core, call, request.open);
  if (request.close) return closeCall(core, call, request.close);
  if (request.lock) return lockCall(core, call, request.lock);
  if (request.posixLock) return posixLockCall(core, call, request.posixLock);
  if (request.testLock) return testLockCall(core, call, request.testLock);
  if (request.downgrade) return downgradeCall(core, call, request.downgrade);
  if (request.stat) return statCall(core, call, request.stat);
  if (request.reconnect) return reconnectCall(core, call, request.reconnect);
  if (request.list) return listCall(core, call, request.list);
  if (request.setInfo) return setInfoCall(core, call, request.setInfo);
  if (request.rename) return renameCall(core, call, request.rename);
  if (request.remove?.tree) return removeTreeCall(core, call, request.remove);
  if (request.remove) return removeCall(core, call, request.remove);
  if (request.setAttributes) return setAttributesCall(core, call, request.setAttributes);
  if (request.symlink) return symlinkCall(core, call, request.symlink);
  if (request.mknod) return mknodCall(core, call, request.mknod);
  if (request.locate) return locateCall(core, call, request.locate);
  if (request.handleState) return handleStateCall(core, call, request.handleState);
  if (request.setClientRecord) return setClientRecordCall(core, call, request.setClientRecord);
  if (request.makeDirectory) return makeDirectoryCall(core, call, request.makeDirectory);
  if (request.link) return linkCall(core, call, request.link);
  if (request.flush) return flushCall(core, call, request.flush);
  if (request.zero) return zeroCall(core, call, request.zero);
  if (request.allocate) return allocateCall(core, call, request.allocate);
  if (request.ranges) return rangesCall(core, call, request.ranges);
  if (request.setHandle) return setHandleCall(core, call, request.setHandle);
  if (request.stage) return stageCall(core, call, request.stage);
  if (request.put) return putCall(core, call, request.put);
  if (request.fetch) return fetchCall(core, call, request.fetch);
  if (request.ackLease) return ackLeaseCall(core, call, request.ackLease);
  if (request.space) return spaceCall(core, call, request.space);
  if (request.resolve) return resolveCall(core, call, request.resolve);
  if (request.lookup) return lookupCall(core, request.lookup);
  if (request.closeSession) return closeSessionCall(core, call);
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "the request has no body that this node knows");
}

// Its handles close with it; deletes that this triggers come as events.
async function closeSessionCall(core: NodeCore, call: Call): Promise<Reply> {
  const { session } = call;
  session.ending += 1;
  let failure: HoldfastError | null | undefined;
  try {
    // I/O in flight would land after other clients have the files.
    await whileNotInFlight(call, () => session.running.drained());
    const written = [...session.handles.values()].filter(({ unsynced }) => !unsynced.isClean);
    failure = (await Promise.all(written.map((handle) => syncForClose(core, handle)))).find(Boolean);
    await core.execute({ closeSession: { fence: session.fence(), request: call.request } }, call.deadlineMs);
  } finally {
    session.ending -= 1;
  }
  call.hasEndedSession = true;
  dropSession(core, session);
  if (failure) throw failure;
  return { done: {} };
}
