/** The operations that set and tell the current filehandle. */
import type { Compound, Operation } from "../compound.js";
import { filehandleOf, NFS4_FHSIZE, type NfsFile, parseFilehandle, PSEUDO_ROOT } from "../filehandles.js";
import { lookUp, needDirectory, placeInParent, readName, symlinkOr } from "../files.js";
import { AUTH_SYS } from "../wire/rpc.js";
import { NfsError } from "../wire/status.js";
import type { XdrWriter } from "../wire/xdr.js";

export const putrootfh: Operation = (compound) => void (compound.current = { file: PSEUDO_ROOT });

/** Whether the file exists shows at the operation that uses it. */
export const putfh: Operation = (compound, args) => {
  const parsed = parseFilehandle(args.opaque(NFS4_FHSIZE));
  if (parsed === PSEUDO_ROOT) return void (compound.current = { file: parsed });
  const found = compound.exports.withId(parsed.exportId);
  if (found === undefined) throw new NfsError("STALE");
  compound.current = { file: compound.enter(found, parsed.fileId) };
};

export const getfh: Operation = ({ file }, _, result) => void result.opaque(filehandleOf(file));

export const savefh: Operation = (compound) =>
  void (compound.saved = { ...compound.current, file: compound.file });

export const restorefh: Operation = (compound) => {
  if (compound.saved === null) throw new NfsError("NOFILEHANDLE");
  compound.current = { ...compound.saved };
};

export const lookup: Operation = async (compound, args) => {
  compound.current = { file: await entryNamed(compound, readName(args)) };
};

async function entryNamed(compound: Compound, name: string): Promise<NfsFile> {
  const { file } = compound;
  if (file === PSEUDO_ROOT) {
    const found = compound.exports.named(name);
    if (found !== undefined) return compound.enter(found, "");
    const reason = `it asks for /${name}, which is not the name of a share that is exported to it`;
    compound.server.mountFailures.note(compound.connection, compound.exports, reason);
    throw new NfsError("NOENT");
  }
  return lookUp(compound, file, name).catch(symlinkOr(file));
}

export const lookupp: Operation = async (compound) => {
  const file = compound.shareFile("NOENT");
  if (file.fileId === "") return void (compound.current = { file: PSEUDO_ROOT });
  await needDirectory(compound, file).catch(symlinkOr(file));
  compound.current = { file: (await placeInParent(compound, file)).directory };
};

export const secinfo: Operation = async (compound, args, result) => {
  await entryNamed(compound, readName(args));
  writeFlavors(compound, result);
};

export const secinfoNoName: Operation = (compound, args, result) => {
  const ofParent = args.bool();
  if (compound.file === PSEUDO_ROOT && ofParent) throw new NfsError("NOENT");
  writeFlavors(compound, result);
};

/** Both operations consume the filehandle. */
function writeFlavors(compound: Compound, result: XdrWriter): void {
  compound.current = null;
  result.u32(1).u32(AUTH_SYS);
}
