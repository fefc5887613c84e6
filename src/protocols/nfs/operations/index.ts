import type { Operation } from "../compound.js";
import type { OpName } from "../wire/opcodes.js";
import type { Statuses } from "../wire/status.js";
import { accessOf, getattr, nverify, readlink, setattr, verify } from "./attributes.js";
import { delegreturn } from "./delegations.js";
import * as handles from "./filehandles.js";
import { commit, read, write } from "./io.js";
import { lock, lockt, locku } from "./locks.js";
import { create, link, remove, rename } from "./names.js";
import { close, open, openDowngrade } from "./opens.js";
import { readdir } from "./readdir.js";
import * as sessions from "./sessions.js";
import { allocate, deallocate, seek } from "./sparse.js";
import { freeStateid, testStateid } from "./stateids.js";

export const OPERATIONS: Readonly<Record<OpName, Operation>> = {
  ACCESS: accessOf,
  CLOSE: close,
  COMMIT: commit,
  CREATE: create,
  DELEGRETURN: delegreturn,
  GETATTR: getattr,
  GETFH: handles.getfh,
  LINK: link,
  LOCK: lock,
  LOCKT: lockt,
  LOCKU: locku,
  LOOKUP: handles.lookup,
  LOOKUPP: handles.lookupp,
  NVERIFY: nverify,
  OPEN: open,
  OPEN_DOWNGRADE: openDowngrade,
  PUTFH: handles.putfh,
  PUTPUBFH: handles.putrootfh,
  PUTROOTFH: handles.putrootfh,
  READ: read,
  READDIR: readdir,
  READLINK: readlink,
  REMOVE: remove,
  RENAME: rename,
  RESTOREFH: handles.restorefh,
  SAVEFH: handles.savefh,
  SECINFO: handles.secinfo,
  SETATTR: setattr,
  VERIFY: verify,
  WRITE: write,
  BACKCHANNEL_CTL: sessions.backchannelCtl,
  BIND_CONN_TO_SESSION: sessions.bindConnToSession,
  EXCHANGE_ID: sessions.exchangeId,
  CREATE_SESSION: sessions.createSession,
  DESTROY_SESSION: sessions.destroySession,
  FREE_STATEID: freeStateid,
  SECINFO_NO_NAME: handles.secinfoNoName,
  SEQUENCE: sessions.sequence,
  TEST_STATEID: testStateid,
  DESTROY_CLIENTID: sessions.destroyClientid,
  RECLAIM_COMPLETE: sessions.reclaimComplete,
  ALLOCATE: allocate,
  DEALLOCATE: deallocate,
  SEEK: seek,
};

/** A client of another protocol has the file open. */
const OF_NAMES: Statuses = { SHARING_VIOLATION: "FILE_OPEN" };
const OF_OPEN_STATE: Statuses = { PRECONDITION_FAILED: "OLD_STATEID" };
/** I/O without an open has met a share mode. */
const OF_IO: Statuses = { SHARING_VIOLATION: "LOCKED" };

export const STATUSES: Readonly<Partial<Record<OpName, Statuses>>> = {
  // The session of the client's former mount is still being closed.
  CREATE_SESSION: { INVALID_ARGUMENT: "DELAY" },
  CLOSE: OF_OPEN_STATE,
  OPEN_DOWNGRADE: OF_OPEN_STATE,
  READ: OF_IO,
  WRITE: OF_IO,
  ALLOCATE: OF_IO,
  DEALLOCATE: OF_IO,
  SEEK: OF_IO,
  SETATTR: { NOT_SUPPORTED: "PERM" },
  LINK: OF_NAMES,
  REMOVE: OF_NAMES,
  RENAME: OF_NAMES,
};
