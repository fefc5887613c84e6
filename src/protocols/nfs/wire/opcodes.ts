export const NFS4_PROGRAM = 100003;
/** Of NFS 3 (RFC 1813, appendix I). */
export const MOUNT_PROGRAM = 100005;
export const NFS_V4 = 4;
export const NFSPROC4_NULL = 0;
export const NFSPROC4_COMPOUND = 1;

/** The operations that are served (RFC 8881, 16.2.1). */
export const Op = {
  ACCESS: 3,
  CLOSE: 4,
  COMMIT: 5,
  CREATE: 6,
  DELEGRETURN: 8,
  GETATTR: 9,
  GETFH: 10,
  LINK: 11,
  LOCK: 12,
  LOCKT: 13,
  LOCKU: 14,
  LOOKUP: 15,
  LOOKUPP: 16,
  NVERIFY: 17,
  OPEN: 18,
  OPEN_DOWNGRADE: 21,
  PUTFH: 22,
  PUTPUBFH: 23,
  PUTROOTFH: 24,
  READ: 25,
  READDIR: 26,
  READLINK: 27,
  REMOVE: 28,
  RENAME: 29,
  RESTOREFH: 31,
  SAVEFH: 32,
  SECINFO: 33,
  SETATTR: 34,
  VERIFY: 37,
  WRITE: 38,
  BACKCHANNEL_CTL: 40,
  BIND_CONN_TO_SESSION: 41,
  EXCHANGE_ID: 42,
  CREATE_SESSION: 43,
  DESTROY_SESSION: 44,
  FREE_STATEID: 45,
  SECINFO_NO_NAME: 52,
  SEQUENCE: 53,
  TEST_STATEID: 55,
  DESTROY_CLIENTID: 57,
  RECLAIM_COMPLETE: 58,
  ALLOCATE: 59,
  DEALLOCATE: 62,
  SEEK: 69,
} as const;

export type OpName = keyof typeof Op;

export const OP_NAMES: ReadonlyMap<number, OpName> = new Map(
  (Object.keys(Op) as OpName[]).map((name) => [Op[name], name]),
);

export const OP_ILLEGAL = 10044;

/** The last opcode of each minor version that is served; that of 4.2 is from RFC 8276. Others below it get NFS4ERR_NOTSUPP. */
export const LAST_OPCODE: ReadonlyMap<number, number> = new Map([
  [1, 58],
  [2, 75],
]);

/** The callbacks that are sent (RFC 8881, 20). */
export const CallbackOp = { CB_RECALL: 4, CB_SEQUENCE: 11, CB_NOTIFY_LOCK: 13 } as const;

/** nfs_ftype4. */
export const FileType = { NF4REG: 1, NF4DIR: 2, NF4LNK: 5, NF4SOCK: 6, NF4FIFO: 7 } as const;
