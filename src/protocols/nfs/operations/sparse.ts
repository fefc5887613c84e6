/** Holes and reserved space (RFC 7862, 15.1, 15.4 and 15.11). */
import { readOffset } from "../attributes.js";
import type { Operation } from "../compound.js";
import { infoOf } from "../files.js";
import { NfsError } from "../wire/status.js";
import { through } from "./io.js";
import { OPEN4_SHARE_READ, OPEN4_SHARE_WRITE } from "./opens.js";

const NFS4_CONTENT_DATA = 0;
const NFS4_CONTENT_HOLE = 1;

/** Like a WRITE, it is on stable storage before its response, and may be repeated. */
function changeRange(request: "allocate" | "zero"): Operation {
  return async (compound, args) => {
    const file = compound.shareFile("ROFS");
    const [stateid, offset, length] = [compound.readStateid(args), readOffset(args), readOffset(args)];
    if (length === 0) throw new NfsError("INVAL");
    if (offset + length > Number.MAX_SAFE_INTEGER) throw new NfsError("FBIG");
    file.info = undefined;
    await through(compound, file, stateid, OPEN4_SHARE_WRITE, (handle) =>
      compound.call(file, { [request]: { handle, offset, length } }),
    );
  };
}

export const allocate = changeRange("allocate");
export const deallocate = changeRange("zero");

export const seek: Operation = async (compound, args, result) => {
  const file = compound.shareFile("ISDIR");
  const [stateid, sent, what] = [compound.readStateid(args), Number(args.u64()), args.u32()];
  if (what !== NFS4_CONTENT_DATA && what !== NFS4_CONTENT_HOLE) throw new NfsError("UNION_NOTSUPP");
  const size = (await infoOf(compound, file)).size ?? 0;
  const offset = Math.min(sent, size);
  const { ranges } = await through(compound, file, stateid, OPEN4_SHARE_READ, (handle) =>
    compound.call(file, { ranges: { handle, offset, length: size - offset, limit: 1 } }),
  );
  const [data] = ranges?.ranges ?? [];
  const dataAt = data ? (data.offset ?? 0) : size;
  const holeAt = dataAt === offset ? offset + (data?.length ?? 0) : offset;
  // As lseek(2) and Linux's server do.
  if ((what === NFS4_CONTENT_DATA ? dataAt : offset) === size) throw new NfsError("NXIO");
  const found = what === NFS4_CONTENT_DATA ? dataAt : holeAt;
  result.bool(found === size).u64(found);
};
