/**
 * What becomes of each value that a request about a file can carry (MS-SMB2 2.2, MS-FSCC): it is honoured, rejected, or ignored for
 * a reason that the specification gives. Handlers get flags through `admitFlags`, which removes what is not honoured. Their tables
 * of codes are built by `handlersOf`, which takes a handler for each honoured code and for no other.
 */
import { Part } from "../../acl/descriptor.js";
import { access } from "../../wire/access.js";
import * as create from "./wire/create.js";
import { SmbError } from "./wire/errors.js";
import { FileInformationClass, FsInformationClass } from "./wire/fscc.js";
import * as fsctl from "./wire/fsctl.js";
import * as messages from "./wire/messages.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_EAS_NOT_SUPPORTED,
  STATUS_FS_DRIVER_REQUIRED,
  STATUS_INVALID_DEVICE_REQUEST,
  STATUS_INVALID_INFO_CLASS,
  STATUS_INVALID_PARAMETER,
  STATUS_NO_EAS_ON_FILE,
  STATUS_NOT_SUPPORTED,
} from "./wire/status.js";

/** A number is the status of a rejection, a string the reason to ignore. */
type Treatment = number | string;
type Values<V> = Readonly<Record<string, V>>;

/** One field of a request. */
export interface Field<V = number> {
  readonly honoured: Values<V>;
  readonly others: readonly (readonly [Treatment, Values<V>])[];
  /** For what is not listed. */
  readonly rest: Treatment;
}

const RESERVED = "the server must ignore it";
const HINT = "it is a hint";
const MOOT = "no file has what it is about";
const UNDEFINED = "the specification gives it no meaning";

function pick<T, Name extends keyof T>(values: T, ...names: Name[]): Pick<T, Name> {
  return Object.fromEntries(names.map((name) => [name, values[name]])) as Pick<T, Name>;
}

/** Fields of bits. */
export const FLAGS = {
  createOptions: {
    honoured: {
      ...pick(create, "FILE_DIRECTORY_FILE", "FILE_NON_DIRECTORY_FILE", "FILE_DELETE_ON_CLOSE"),
      FILE_WRITE_THROUGH: 0x2,
      FILE_SEQUENTIAL_ONLY: 0x4,
      FILE_NO_INTERMEDIATE_BUFFERING: 0x8,
    },
    others: [
      [
        STATUS_NOT_SUPPORTED,
        pick(create, "FILE_CREATE_TREE_CONNECTION", "FILE_OPEN_BY_FILE_ID", "FILE_RESERVE_OPFILTER"),
      ],
      [RESERVED, { FILE_SYNCHRONOUS_IO_ALERT: 0x10, FILE_SYNCHRONOUS_IO_NONALERT: 0x20 }],
      [RESERVED, { FILE_COMPLETE_IF_OPLOCKED: 0x100, FILE_OPEN_REMOTE_INSTANCE: 0x400 }],
      [RESERVED, { FILE_OPEN_REQUIRING_OPLOCK: 0x10000, FILE_DISALLOW_EXCLUSIVE: 0x20000 }],
      [RESERVED, { FILE_OPEN_FOR_FREE_SPACE_QUERY: 0x800000 }],
      [HINT, { FILE_RANDOM_ACCESS: 0x800 }],
      [MOOT, { FILE_NO_EA_KNOWLEDGE: 0x200, FILE_NO_COMPRESSION: 0x8000 }],
      [MOOT, { FILE_OPEN_REPARSE_POINT: 0x200000, FILE_OPEN_NO_RECALL: 0x400000 }],
      [
        "only administrators have the privilege, and no ACL restricts them",
        { FILE_OPEN_FOR_BACKUP_INTENT: 0x4000 },
      ],
      [UNDEFINED, { FILE_SESSION_AWARE: 0x40000, unnamed: 0x80000 }],
    ],
    rest: STATUS_INVALID_PARAMETER,
  },
  desiredAccess: { honoured: access, others: [], rest: STATUS_ACCESS_DENIED },
  shareAccess: {
    honoured: pick(create, "FILE_SHARE_READ", "FILE_SHARE_WRITE", "FILE_SHARE_DELETE"),
    others: [],
    rest: STATUS_INVALID_PARAMETER,
  },
  securityInformation: {
    honoured: { ...Part, ...pick(messages, "BACKUP_SECURITY_INFORMATION") },
    others: [],
    rest: RESERVED,
  },
  close: { honoured: pick(messages, "SMB2_CLOSE_FLAG_POSTQUERY_ATTRIB"), others: [], rest: UNDEFINED },
  read: {
    honoured: {},
    others: [
      ["a read returns what is on the storage anyway", { SMB2_READFLAG_READ_UNBUFFERED: 0x1 }],
      ["compression is never negotiated", { SMB2_READFLAG_REQUEST_COMPRESSED: 0x2 }],
    ],
    rest: UNDEFINED,
  },
  write: {
    honoured: pick(messages, "SMB2_WRITEFLAG_WRITE_THROUGH", "SMB2_WRITEFLAG_WRITE_UNBUFFERED"),
    others: [],
    rest: UNDEFINED,
  },
  lock: {
    honoured: pick(
      messages,
      "SMB2_LOCKFLAG_SHARED_LOCK",
      "SMB2_LOCKFLAG_EXCLUSIVE_LOCK",
      "SMB2_LOCKFLAG_UNLOCK",
      "SMB2_LOCKFLAG_FAIL_IMMEDIATELY",
    ),
    others: [],
    rest: STATUS_INVALID_PARAMETER,
  },
  ioctl: { honoured: pick(messages, "SMB2_0_IOCTL_IS_FSCTL"), others: [], rest: STATUS_NOT_SUPPORTED },
  queryDirectory: {
    honoured: pick(messages, "SMB2_RESTART_SCANS", "SMB2_RETURN_SINGLE_ENTRY", "SMB2_REOPEN"),
    others: [["entries have no index, as on NTFS", { SMB2_INDEX_SPECIFIED: 0x4 }]],
    rest: UNDEFINED,
  },
  changeNotify: { honoured: pick(messages, "SMB2_WATCH_TREE"), others: [], rest: UNDEFINED },
} as const satisfies Values<Field>;

export const CREATE_CONTEXTS: Field<string> = {
  honoured: pick(
    create,
    "SMB2_CREATE_SD_BUFFER",
    "SMB2_CREATE_ALLOCATION_SIZE",
    "SMB2_CREATE_TIMEWARP_TOKEN",
    "SMB2_CREATE_REQUEST_LEASE",
    "SMB2_CREATE_QUERY_MAXIMAL_ACCESS_REQUEST",
    "SMB2_CREATE_QUERY_ON_DISK_ID",
    "SMB2_CREATE_DURABLE_HANDLE_REQUEST",
    "SMB2_CREATE_DURABLE_HANDLE_REQUEST_V2",
    "SMB2_CREATE_DURABLE_HANDLE_RECONNECT",
    "SMB2_CREATE_DURABLE_HANDLE_RECONNECT_V2",
    "SMB2_CREATE_APP_INSTANCE_ID",
    "SMB2_CREATE_APP_INSTANCE_VERSION",
  ),
  others: [
    [STATUS_EAS_NOT_SUPPORTED, pick(create, "SMB2_CREATE_EA_BUFFER")],
    [RESERVED, pick(create, "SVHDX_OPEN_DEVICE_CONTEXT")],
  ],
  rest: UNDEFINED,
};

/** Fields of one code. None is ignored. */
export const CODES = {
  control: {
    honoured: pick(
      fsctl,
      "FSCTL_PIPE_TRANSCEIVE",
      "FSCTL_SRV_ENUMERATE_SNAPSHOTS",
      "FSCTL_SRV_REQUEST_RESUME_KEY",
      "FSCTL_SRV_COPYCHUNK",
      "FSCTL_SRV_COPYCHUNK_WRITE",
      "FSCTL_LMR_REQUEST_RESILIENCY",
      "FSCTL_QUERY_NETWORK_INTERFACE_INFO",
      "FSCTL_VALIDATE_NEGOTIATE_INFO",
      "FSCTL_CREATE_OR_GET_OBJECT_ID",
      "FSCTL_SET_SPARSE",
      "FSCTL_SET_ZERO_DATA",
      "FSCTL_FILE_LEVEL_TRIM",
      "FSCTL_QUERY_ALLOCATED_RANGES",
      "FSCTL_GET_COMPRESSION",
      "FSCTL_SET_COMPRESSION",
    ),
    // MS-SMB2 3.3.5.15.2: the status of a server without DFS.
    others: [
      [STATUS_FS_DRIVER_REQUIRED, pick(fsctl, "FSCTL_DFS_GET_REFERRALS", "FSCTL_DFS_GET_REFERRALS_EX")],
    ],
    // Such as reparse points, offload copy, block cloning, integrity, USN, shared virtual disks and storage QoS.
    rest: STATUS_INVALID_DEVICE_REQUEST,
  },
  queryFile: {
    honoured: pick(
      FileInformationClass,
      "FileBasicInformation",
      "FileStandardInformation",
      "FileInternalInformation",
      "FileEaInformation",
      "FileAccessInformation",
      "FilePositionInformation",
      "FileModeInformation",
      "FileAlignmentInformation",
      "FileAllInformation",
      "FileStreamInformation",
      "FileCompressionInformation",
      "FileNetworkOpenInformation",
      "FileAttributeTagInformation",
      "FileNormalizedNameInformation",
      "FileIdInformation",
    ),
    others: [
      [STATUS_NO_EAS_ON_FILE, pick(FileInformationClass, "FileFullEaInformation")],
      [
        STATUS_NOT_SUPPORTED,
        pick(FileInformationClass, "FileAlternateNameInformation", "FileObjectIdInformation"),
      ],
      [
        STATUS_NOT_SUPPORTED,
        pick(FileInformationClass, "FileQuotaInformation", "FileReparsePointInformation"),
      ],
    ],
    rest: STATUS_INVALID_INFO_CLASS,
  },
  setFile: {
    honoured: pick(
      FileInformationClass,
      "FileBasicInformation",
      "FileRenameInformation",
      "FileLinkInformation",
      "FileDispositionInformation",
      "FilePositionInformation",
      "FileModeInformation",
      "FileAllocationInformation",
      "FileEndOfFileInformation",
      "FileValidDataLengthInformation",
    ),
    others: [
      [STATUS_NOT_SUPPORTED, pick(FileInformationClass, "FileFullEaInformation", "FileObjectIdInformation")],
      [
        STATUS_NOT_SUPPORTED,
        pick(FileInformationClass, "FileQuotaInformation", "FileReparsePointInformation"),
      ],
      [
        STATUS_NOT_SUPPORTED,
        pick(FileInformationClass, "FileShortNameInformation", "FileIoPriorityHintInformation"),
      ],
      [STATUS_NOT_SUPPORTED, pick(FileInformationClass, "FileIoCompletionNotificationInformation")],
    ],
    rest: STATUS_INVALID_INFO_CLASS,
  },
  queryFileSystem: { honoured: FsInformationClass, others: [], rest: STATUS_INVALID_INFO_CLASS },
  queryDirectory: {
    honoured: pick(
      FileInformationClass,
      "FileDirectoryInformation",
      "FileFullDirectoryInformation",
      "FileBothDirectoryInformation",
      "FileNamesInformation",
      "FileIdBothDirectoryInformation",
      "FileIdFullDirectoryInformation",
      "FileIdExtdDirectoryInformation",
    ),
    others: [],
    rest: STATUS_INVALID_INFO_CLASS,
  },
  // Of a read or a write. The others are those of RDMA.
  channel: { honoured: { SMB2_CHANNEL_NONE: 0 }, others: [], rest: STATUS_INVALID_PARAMETER },
  // Quotas are neither queried nor set, and nothing of a file system is set.
  queryInfoType: {
    honoured: pick(messages, "SMB2_0_INFO_FILE", "SMB2_0_INFO_FILESYSTEM", "SMB2_0_INFO_SECURITY"),
    others: [],
    rest: STATUS_NOT_SUPPORTED,
  },
  setInfoType: {
    honoured: pick(messages, "SMB2_0_INFO_FILE", "SMB2_0_INFO_SECURITY"),
    others: [],
    rest: STATUS_NOT_SUPPORTED,
  },
} as const satisfies Values<Field>;

const maskOf = (values: Values<number>) => Object.values(values).reduce((mask, bits) => mask | bits, 0);

/** Computed once: these are on the path of every request. */
const MASKS = new Map<Field, { honoured: number; treated: (readonly [Treatment, number])[] }>(
  Object.values<Field>(FLAGS).map((field) => {
    const honoured = maskOf(field.honoured);
    const others = field.others.map(([treatment, values]) => [treatment, maskOf(values)] as const);
    const listed = others.reduce((mask, [, bits]) => mask | bits, honoured);
    return [field, { honoured, treated: [[field.rest, ~listed], ...others] }];
  }),
);

/** Returns the bits that are honoured. Throws the status of one that is rejected. */
export function admitFlags(field: (typeof FLAGS)[keyof typeof FLAGS], flags: number): number {
  const { honoured = 0, treated = [] } = MASKS.get(field) ?? {};
  if (flags & ~honoured) for (const [treatment, bits] of treated) if (flags & bits) reject(treatment);
  return (flags & honoured) >>> 0;
}

/** False: it is ignored. Throws the status of a value that is rejected. */
export function admit<V>(field: Field<V>, value: V): boolean {
  for (const name in field.honoured) if (field.honoured[name] === value) return true;
  reject(field.others.find(([, values]) => Object.values(values).includes(value))?.[0] ?? field.rest);
  return false;
}

function reject(treatment: Treatment): void {
  if (typeof treatment === "number") throw new SmbError(treatment);
}

/** A handler for each honoured code of a field, by name. */
export type Handlers<F extends Field, T> = { readonly [Name in keyof F["honoured"]]: T };

/** Returns the lookup of a handler, which throws the status of a code that has none. */
export function handlersOf<F extends Field, T>(field: F, handlers: Handlers<F, T>): (code: number) => T {
  const byCode = new Map(
    Object.entries<T>(handlers).map(([name, handler]) => [field.honoured[name], handler]),
  );
  return (code) => {
    if (!byCode.has(code)) admit(field, code);
    return byCode.get(code) as T;
  };
}
