import { shareNamed } from "../../../wire/share-key.js";
import { CACHING_FLAGS, type OfflineFiles } from "../wire/messages.js";
import { type Member, NdrReader, POINTER, structures, uint32s } from "./ndr.js";

const NERR_SUCCESS = 0;
const ERROR_INVALID_LEVEL = 0x7c;
const NERR_NET_NAME_NOT_FOUND = 0x906;

const STYPE_DISKTREE = 0;
const STYPE_IPC_SPECIAL = 0x80000003;
const SHI_USES_UNLIMITED = 0xffffffff;
const IPC = "IPC$";

/** One that the client may use. */
interface Share {
  readonly name: string;
  readonly hidden?: boolean;
  readonly offlineFiles?: OfflineFiles | undefined;
}

const typeOf = (name: string) => (name === IPC ? STYPE_IPC_SPECIAL : STYPE_DISKTREE);
const flagsOf = ({ offlineFiles = "none" }: Share) => CACHING_FLAGS[offlineFiles];
const info1 = ({ name }: Share): Member[] => [name, typeOf(name), ""];
/** The path on the storage is not disclosed. */
const info2 = (share: Share): Member[] => [...info1(share), 0, SHI_USES_UNLIMITED, 0, "", ""];

/** SHARE_INFO_* by level (MS-SRVS 2.2.4.22 to 2.2.4.29). */
const SHARE_INFO = new Map<number, (share: Share) => Member[]>([
  [0, ({ name }) => [name]],
  [1, info1],
  [2, info2],
  [501, (share) => [...info1(share), flagsOf(share)]],
  [502, (share) => [...info2(share), 0, 0]],
  [1005, (share) => [flagsOf(share)]],
]);
/** The levels that SHARE_ENUM_UNION, SHARE_INFO and SERVER_INFO have a pointer for; other levels have no arm (MS-SRVS 2.2.3). */
const ENUM_ARMS = [0, 1, 2, 501, 502, 503];
const SHARE_ARMS = [...ENUM_ARMS, 1004, 1005, 1006, 1501];
const isServerArm = (level: number) =>
  (level >= 100 && level <= 103) || [502, 503, 599].includes(level) || (level >= 1005 && level <= 1556);

/** MS-SRVS 3.1.4.8. All shares are returned at once, whatever length the client prefers. */
function netrShareEnum(input: NdrReader, shares: readonly Share[]): Buffer {
  input.optionalString();
  const level = input.uint32();
  const hasArm = ENUM_ARMS.includes(level);
  const infoOf = hasArm ? SHARE_INFO.get(level) : undefined;
  if (infoOf === undefined) return uint32s(level, level, ...(hasArm ? [0] : []), 0, 0, ERROR_INVALID_LEVEL);
  const entries = [...shares.filter(({ hidden }) => !hidden), { name: IPC }].map(infoOf);
  const count = entries.length;
  return Buffer.concat([
    uint32s(level, level, POINTER, count, POINTER + 4, count),
    structures(entries),
    uint32s(count, 0, NERR_SUCCESS),
  ]);
}

/** MS-SRVS 3.1.4.10. */
function netrShareGetInfo(input: NdrReader, shares: readonly Share[]): Buffer {
  input.optionalString();
  const wanted = input.string();
  const level = input.uint32();
  const infoOf = SHARE_INFO.get(level);
  if (infoOf === undefined) return failure(level, SHARE_ARMS.includes(level), ERROR_INVALID_LEVEL);
  const name = shareNamed([...shares.map((share) => share.name), IPC], wanted);
  if (name === undefined) return failure(level, true, NERR_NET_NAME_NOT_FOUND);
  return success(level, infoOf(shares.find((share) => share.name === name) ?? { name }));
}

const PLATFORM_ID_NT = 500;
/** SV_TYPE_WORKSTATION, _SERVER, _NT and _SERVER_NT. */
const SERVER_TYPE = 0x9003;

/** MS-SRVS 3.1.4.17. The server is called what the client calls it: a node's own name changes in a failover. */
function netrServerGetInfo(input: NdrReader): Buffer {
  const name = (input.optionalString() ?? "").replace(/^\\+/, "");
  const level = input.uint32();
  if (level === 100) return success(level, [PLATFORM_ID_NT, name]);
  if (level === 101) return success(level, [PLATFORM_ID_NT, name, 6, 1, SERVER_TYPE, "Holdfast"]);
  return failure(level, isServerArm(level), ERROR_INVALID_LEVEL);
}

function success(level: number, info: readonly Member[]): Buffer {
  return Buffer.concat([uint32s(level, POINTER), structures([info]), uint32s(NERR_SUCCESS)]);
}

function failure(level: number, hasArm: boolean, error: number): Buffer {
  return uint32s(level, ...(hasArm ? [0] : []), error);
}

const OPERATIONS = new Map<number, (input: NdrReader, shares: readonly Share[]) => Buffer>([
  [15, netrShareEnum],
  [16, netrShareGetInfo],
  [21, netrServerGetInfo],
]);

/** The output parameters of a call to the server service; null: it has no such operation. */
export function callSrvsvc(opnum: number, stub: Buffer, shares: readonly Share[]): Buffer | null {
  return OPERATIONS.get(opnum)?.(new NdrReader(stub), shares) ?? null;
}
