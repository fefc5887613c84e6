import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { factsOf, UNIT, volumeOf } from "./facts.js";
import { DATA_AT, dataAnswer } from "./folders.js";
import { body, bytes, struct, u32, u64, u8, utf16 } from "./layout.js";
import { nameOf } from "./names.js";
import type { Open } from "./opens.js";
import type { Body, Request } from "./request.js";
import { SmbError, Status } from "./errors.js";
import { ALL_ACCESS } from "./trees.js";

const infoRequest = body(41, {
  type: u8(2),
  class: u8(3),
  room: u32(4),
  parts: u32(16),
  file: bytes(24, 16),
});

const Type = { FILE: 1, VOLUME: 2, SECURITY: 3 } as const;

/** What a query may tell, and how much of it the client has to have room for. */
interface Told {
  readonly data: Buffer;
  /** What must fit, the filling of its structure included; the rest may be cut off. */
  readonly fixed?: number;
}

export async function queryInfo(request: Request): Promise<Body> {
  const asked = infoRequest.read(request.body);
  request.pays(asked.room);
  const open = request.open(asked.file);
  if (asked.type === Type.SECURITY)
    return fitted(request, asked.room, { data: descriptorOf(asked.parts) }, true);
  const told = await tell(request, open, asked.type, asked.class);
  return fitted(request, asked.room, told, false);
}

async function tell(request: Request, open: Open, type: number, infoClass: number): Promise<Told> {
  if (type === Type.VOLUME) {
    const share = open.tree.share?.name ?? "";
    const query = VOLUME.get(infoClass);
    if (query === undefined || open.pipe !== null) throw new SmbError(Status.INVALID_INFO_CLASS);
    return query(request, share);
  }
  if (type !== Type.FILE) throw new SmbError(Status.NOT_SUPPORTED);
  const query = FILE.get(infoClass);
  if (query === undefined) throw new SmbError(NOT_KEPT.get(infoClass) ?? Status.INVALID_INFO_CLASS);
  if (open.pipe !== null) return query({ directory: false, size: 0 }, open);
  const { stat } = await request.ask({ stat: { handle: open.handle } });
  return query(stat?.info ?? {}, open);
}

function fitted(request: Request, room: number, told: Told, isSecurity: boolean): Body {
  const { data, fixed = data.length } = told;
  const space = Math.min(room, limits.chunkBytesMax);
  if (space < fixed) {
    if (!isSecurity) throw new SmbError(Status.INFO_LENGTH_MISMATCH);
    const needed = Buffer.alloc(4);
    needed.writeUInt32LE(data.length);
    throw new SmbError(Status.BUFFER_TOO_SMALL, needed);
  }
  if (space < data.length) request.status = Status.BUFFER_OVERFLOW;
  const shown = data.subarray(0, space);
  return [dataAnswer.write({ dataOffset: DATA_AT, dataLength: shown.length }), shown];
}

const basic = struct(40, {
  created: u64(0),
  accessed: u64(8),
  written: u64(16),
  changed: u64(24),
  attributes: u32(32),
});
const standard = struct(24, {
  allocated: u64(0),
  size: u64(8),
  links: u32(16),
  deletePending: u8(20),
  directory: u8(21),
});
const networkOpen = struct(56, {
  created: u64(0),
  accessed: u64(8),
  written: u64(16),
  changed: u64(24),
  allocated: u64(32),
  size: u64(40),
  attributes: u32(48),
});
const stream = struct(24, { nameLength: u32(4), size: u64(8), allocated: u64(16) });
const idLayout = struct(24, { volume: u64(0), number: u64(8) });

type FileQuery = (info: v1.IFileInfo, open: Open) => Told;

function basicOf(info: v1.IFileInfo): Buffer {
  const { created, written, attributes } = factsOf(info);
  return basic.write({ created, accessed: written, written, changed: written, attributes });
}

function standardOf(info: v1.IFileInfo): Buffer {
  const { allocated, size, directory } = factsOf(info);
  const deletePending = info.deletePending ? 1 : 0;
  // A file that goes with its last handle has a name less.
  const links = Math.max(0, (info.linkCount || 1) - deletePending);
  return standard.write({ allocated, size, links, deletePending, directory: directory ? 1 : 0 });
}

function nameWithLength(name: string): Buffer {
  const text = utf16(name);
  const length = Buffer.alloc(4);
  length.writeUInt32LE(text.length);
  return Buffer.concat([length, text]);
}

function number32(value: number): Buffer {
  const buffer = Buffer.alloc(4);
  buffer.writeUInt32LE(value >>> 0);
  return buffer;
}

function number64(value: bigint): Buffer {
  const buffer = Buffer.alloc(8);
  buffer.writeBigUInt64LE(value);
  return buffer;
}

const pathOf = (info: v1.IFileInfo): string => nameOf(info.path ?? "");

/** The one stream that every file has; a folder has none. */
function streamsOf(info: v1.IFileInfo): Buffer {
  const { size, allocated, directory } = factsOf(info);
  if (directory) return Buffer.alloc(0);
  const name = utf16("::$DATA");
  return Buffer.concat([stream.write({ nameLength: name.length, size, allocated }), name]);
}

const FILE = new Map<number, FileQuery>([
  [4, (info) => ({ data: basicOf(info) })],
  [5, (info) => ({ data: standardOf(info) })],
  [6, (info) => ({ data: number64(factsOf(info).number) })],
  [7, () => ({ data: number32(0) })],
  [8, (_, open) => ({ data: number32(open.access) })],
  [14, (_, open) => ({ data: number64(open.position) })],
  [16, () => ({ data: number32(0) })],
  [17, () => ({ data: number32(0) })],
  [18, (info, open) => ({ data: allOf(info, open), fixed: 104 })],
  [22, (info) => ({ data: streamsOf(info) })],
  [28, (info) => ({ data: Buffer.concat([number64(factsOf(info).size), Buffer.alloc(8)]) })],
  [34, (info) => ({ data: networkOpenOf(info) })],
  [35, (info) => ({ data: Buffer.concat([number32(factsOf(info).attributes), number32(0)]) })],
  [48, (info) => ({ data: nameWithLength(pathOf(info)), fixed: 8 })],
  [59, (info, open) => ({ data: idOf(info, open) })],
]);

function allOf(info: v1.IFileInfo, open: Open): Buffer {
  return Buffer.concat([
    basicOf(info),
    standardOf(info),
    number64(factsOf(info).number),
    number32(0),
    number32(open.access),
    number64(open.position),
    number32(0),
    number32(0),
    nameWithLength(`\\${pathOf(info)}`),
  ]);
}

function networkOpenOf(info: v1.IFileInfo): Buffer {
  const { created, written, allocated, size, attributes } = factsOf(info);
  const times = { created, accessed: written, written, changed: written };
  return networkOpen.write({ ...times, allocated, size, attributes });
}

function idOf(info: v1.IFileInfo, open: Open): Buffer {
  return idLayout.write({ volume: volumeOf(open.tree.share?.name ?? ""), number: factsOf(info).number });
}

/** Classes of which no file here has anything. */
const NOT_KEPT = new Map<number, number>([
  [15, Status.NO_EAS_ON_FILE],
  [21, Status.NOT_SUPPORTED],
  // Object id, quota, reparse point.
  [29, Status.NOT_SUPPORTED],
  [32, Status.NOT_SUPPORTED],
  [33, Status.NOT_SUPPORTED],
]);

type VolumeQuery = (request: Request, share: string) => Told | Promise<Told>;

const volume = struct(18, { created: u64(0), serial: u32(8), labelLength: u32(12) });
const device = struct(8, { type: u32(0), characteristics: u32(4) });
const attribute = struct(12, { flags: u32(0), nameMax: u32(4), nameLength: u32(8) });
const sector = struct(28, {
  logical: u32(0),
  physicalAtomic: u32(4),
  physical: u32(8),
  effective: u32(12),
  flags: u32(16),
});
const SECTOR = 512;
/** Case is kept and told apart where the storage does; names are Unicode; files may have several names. */
const FILE_SYSTEM_FLAGS = 0x1 | 0x2 | 0x4 | 0x400000;
const NETWORK_DISK = { type: 7, characteristics: 0x20 };

const VOLUME = new Map<number, VolumeQuery>([
  [1, (_, share) => ({ data: volumeInfo(share), fixed: 24 })],
  [3, (request, share) => sizesOf(request, share, false)],
  [4, () => ({ data: device.write(NETWORK_DISK) })],
  // No quotas, which is what all ones stand for.
  [6, () => ({ data: Buffer.concat([Buffer.alloc(24), Buffer.alloc(16, 0xff), Buffer.alloc(8)]) })],
  [5, () => ({ data: fileSystem(), fixed: 16 })],
  [7, (request, share) => sizesOf(request, share, true)],
  [8, (_, share) => ({ data: Buffer.concat([number64(volumeOf(share)), Buffer.alloc(56)]) })],
  [
    11,
    () => ({
      data: sector.write({
        logical: SECTOR,
        physicalAtomic: UNIT,
        physical: UNIT,
        effective: UNIT,
        flags: 3,
      }),
    }),
  ],
]);

function volumeInfo(share: string): Buffer {
  const label = utf16(share);
  const serial = Number(volumeOf(share) & 0xffffffffn);
  return Buffer.concat([volume.write({ serial, labelLength: label.length }), label]);
}

function fileSystem(): Buffer {
  // Some programs work on this one only.
  const name = utf16("NTFS");
  const head = attribute.write({ flags: FILE_SYSTEM_FLAGS, nameMax: 255, nameLength: name.length });
  return Buffer.concat([head, name]);
}

async function sizesOf(request: Request, share: string, full: boolean): Promise<Told> {
  const { space } = await request.ask({ space: { share } });
  const units = (bytes: number | null | undefined) => number64(BigInt(Math.floor((bytes ?? 0) / UNIT)));
  const available = units(space?.availableBytes);
  return {
    data: Buffer.concat([
      units(space?.totalBytes),
      available,
      // ActualAvailableAllocationUnits (MS-FSCC 2.5.4), which clients show as free: without the blocks reserved for root.
      ...(full ? [available] : []),
      number32(UNIT / SECTOR),
      number32(SECTOR),
    ]),
  };
}

const Part = { OWNER: 1, GROUP: 2, RIGHTS: 4 } as const;
const EVERYONE = Buffer.from("010100000000000100000000", "hex");

/** Everybody who may use the share may do everything with its files: that is what a descriptor says, and all that it can. */
function descriptorOf(parts: number): Buffer {
  const head = Buffer.alloc(20);
  head.writeUInt8(1, 0);
  head.writeUInt16LE(parts & Part.RIGHTS ? 0x8004 : 0x8000, 2);
  const pieces: Buffer[] = [head];
  const add = (at: number, piece: Buffer): void => {
    head.writeUInt32LE(Buffer.concat(pieces).length, at);
    pieces.push(piece);
  };
  if (parts & Part.OWNER) add(4, EVERYONE);
  if (parts & Part.GROUP) add(8, EVERYONE);
  if (parts & Part.RIGHTS) add(16, Buffer.concat([RIGHTS_HEAD, number32(ALL_ACCESS), EVERYONE]));
  return Buffer.concat(pieces);
}
/** A list of one entry, which allows. */
const RIGHTS_HEAD = Buffer.from("02001c0001000000" + "00001400", "hex");
