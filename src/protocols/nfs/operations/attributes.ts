import { access } from "../../../wire/access.js";
import { fromBigInt, type v1 } from "../../../wire/index.js";
import {
  Attribute,
  changeOf,
  type Described,
  isSizeAndTimes,
  needsSpace,
  readable,
  readBitmap,
  readSettings,
  type Settings,
  writeAttributes,
  writeBitmap,
  writeValues,
} from "../attributes.js";
import type { Compound, Operation } from "../compound.js";
import { isReadOnly, type NfsFile, PSEUDO_ROOT, type ShareFile } from "../filehandles.js";
import { afterwards, atPath, directoryOf, infoOf, sizeAndTimesOf, spaceOf, statOf } from "../files.js";
import { digestOf } from "../ids.js";
import { NfsError } from "../wire/status.js";
import { type XdrReader, XdrWriter } from "../wire/xdr.js";
import { handleToReturn } from "./delegations.js";
import { checkOpenMode } from "./stateids.js";

const ACCESS4_READ = 0x01;
const ACCESS4_LOOKUP = 0x02;
const ACCESS4_MODIFY = 0x04;
const ACCESS4_EXTEND = 0x08;
const ACCESS4_DELETE = 0x10;
const ACCESS4_EXECUTE = 0x20;
const ACCESS4_ALL = 0x3f;
const FILE_DELETE_CHILD = 0x40;
const EXECUTE_BITS = 0o111;

export function describe(compound: Compound, file: NfsFile, bits: readonly number[]): Promise<Described> {
  if (file === PSEUDO_ROOT) return Promise.resolve({ file, info: pseudoRootInfo(compound) });
  const withInfo = (space: Described["space"]) =>
    (isSizeAndTimes(bits) ? sizeAndTimesOf : infoOf)(compound, file).then((info) => ({ file, info, space }));
  return needsSpace(bits) ? spaceOf(compound, file).then(withInfo) : withInfo(null);
}

/** Its change attribute follows the list of exports, and is equal at all nodes. */
function pseudoRootInfo({ exports }: Compound): v1.IFileInfo {
  const shares = exports.all().map(({ share }) => share);
  const changedNs = fromBigInt(BigInt(digestOf(6, ...shares.sort()).readUIntBE(0, 6)));
  return { directory: true, linkCount: 2, posix: { mode: 0o555, inode: 1, changedNs } };
}

export const getattr: Operation = async (compound, args, result) => {
  const bits = readable(readBitmap(args));
  const returned = handleToReturn(compound, args);
  if (returned !== null) return beforeReturn(compound, returned, bits, result);
  const described = await describe(compound, compound.file, bits);
  const isTracked = described.info.directory && bits.includes(Attribute.change);
  writeAttributes(result, bits, isTracked ? await withShownChange(compound, described) : described);
};

/**
 * After an error here Linux forgets the delegation, and its DELEGRETURN is never executed. So a file that even the delegation's
 * handle does not reach has no attributes.
 */
async function beforeReturn(
  compound: Compound,
  handle: v1.IHandleId,
  bits: readonly number[],
  result: XdrWriter,
): Promise<void> {
  const file = { ...compound.shareFile("BAD_STATEID"), handle };
  const described = await afterwards(describe(compound, file, bits));
  writeAttributes(result, described ? bits : [], described ?? { file, info: {} });
}

async function withShownChange(compound: Compound, described: Described): Promise<Described> {
  const { file, info } = described;
  const directory = file === PSEUDO_ROOT ? null : directoryOf(compound, file);
  if (directory === null) return described;
  const change = await compound.client.directories.read(directory, changeOf(info), compound.began);
  return { ...described, info: { ...info, posix: { ...info.posix, change: fromBigInt(change) } } };
}

async function isSame(compound: Compound, args: XdrReader): Promise<boolean> {
  const [asked, values] = [readBitmap(args), args.opaque()];
  const bits = readable(asked);
  if (bits.length < asked.length) throw new NfsError("ATTRNOTSUPP");
  if (bits.includes(Attribute.rdattr_error)) throw new NfsError("INVAL");
  const own = new XdrWriter();
  writeValues(own, bits, await describe(compound, compound.file, bits));
  return own.since(0).equals(values);
}

export const verify: Operation = async (compound, args) => {
  if (!(await isSame(compound, args))) throw new NfsError("NOT_SAME");
};

export const nverify: Operation = async (compound, args) => {
  if (await isSame(compound, args)) throw new NfsError("SAME");
};

export const accessOf: Operation = (compound, args, result) => {
  const asked = args.u32() & ACCESS4_ALL;
  const { file, server } = compound;
  result.u32(asked);
  if (file === PSEUDO_ROOT) return void result.u32(asked & (ACCESS4_READ | ACCESS4_LOOKUP));
  const write = (stat: v1.IStatReply) => {
    const granted = grantedBy(stat, server.node.aclMode(file.export.share) === "modes");
    const barred = isReadOnly(file) ? ACCESS4_MODIFY | ACCESS4_EXTEND | ACCESS4_DELETE : 0;
    result.u32(asked & granted & ~barred);
  };
  const { opened, info } = file;
  if (opened?.maximalAccess && opened.info === info) return write(opened);
  return statOf(compound, file, { maximalAccess: true }).then(write);
};

function grantedBy({ info, maximalAccess }: v1.IStatReply, hasModes: boolean): number {
  const given = (bits: number, granted: number) => ((maximalAccess ?? 0) & bits ? granted : 0);
  const reads = given(access.readData, ACCESS4_READ);
  if (info?.directory) {
    // Linux wants all three before it tries any change. The change itself is checked exactly.
    const changes = access.writeData | access.appendData | FILE_DELETE_CHILD;
    const searches = hasModes ? given(access.execute, ACCESS4_LOOKUP) : ACCESS4_LOOKUP;
    return searches | reads | given(changes, ACCESS4_MODIFY | ACCESS4_EXTEND | ACCESS4_DELETE);
  }
  const executes =
    (info?.posix?.mode ?? 0) & EXECUTE_BITS
      ? given(hasModes ? access.execute : access.readData, ACCESS4_EXECUTE)
      : 0;
  return reads | executes | given(access.writeData, ACCESS4_MODIFY | ACCESS4_EXTEND);
}

export const readlink: Operation = async (compound, _, result) => {
  const { info, linkTarget } = await statOf(compound, compound.shareFile("INVAL"), { linkTarget: true });
  if (!info?.posix?.symlink) throw new NfsError("INVAL");
  result.string(linkTarget ?? "");
};

export const setattr: Operation = async (compound, args, result) => {
  const file = compound.shareFile("ROFS");
  const stateid = compound.readStateid(args);
  const settings = readSettings(args, compound.server.runtime.clock.wallMs());
  // The stateid counts only for the size.
  const handle = stateid !== null && settings.size !== undefined && compound.handleOf(file, stateid.open);
  if (handle) file.handle = handle;
  if (settings.bits.length > 0) {
    const { stat } = await compound
      .change(file, (send) => setAttributes(compound, file, settings, send))
      .catch(async (thrown: unknown) => {
        if (handle) await checkOpenMode(compound, file, handle, thrown);
        throw thrown;
      });
    file.info = stat?.info ?? undefined;
    if (file.info !== undefined) compound.server.paths.saw(file, file.info);
  }
  writeBitmap(result, settings.bits);
};

export function setAttributes(
  compound: Compound,
  file: ShareFile,
  { posix, size, modified, accessed, hasClientTime }: Omit<Settings, "bits">,
  send: (body: v1.IFileRequest) => Promise<v1.IFileResponse>,
): Promise<v1.IFileResponse> {
  const change = {
    posix,
    size: size ?? null,
    modified: modified ?? null,
    accessed: accessed ?? null,
    timesAreNow: !hasClientTime,
  };
  const byHandle = (handle: v1.IHandleId) => send({ setAttributes: { ...change, handle } });
  const byPath = (path: string) =>
    send({ setAttributes: { ...change, share: file.export.share, path }, expected: { fileId: file.fileId } });
  return file.handle ? byHandle(file.handle) : atPath(compound, file, byPath, byHandle);
}
