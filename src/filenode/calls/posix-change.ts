/** How the labels and times of a POSIX session go into an intent. */
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import type { Caller } from "../resolution.js";
import type { PosixLabels } from "../../vfs/api.js";

const MODE_BITS = 0o7777;
/** For chown(2), no change. */
const NO_ID = 0xffff_ffff;

type Change = Pick<v1.ISetAttributesRequest, "posix" | "modified" | "accessed">;

export function labelsIn(posix: Change["posix"]): PosixLabels {
  const id = (value: number | null | undefined) => (value === NO_ID ? undefined : (value ?? undefined));
  return { mode: posix?.mode ?? undefined, uid: id(posix?.uid), gid: id(posix?.gid) };
}

/** For `EffectRecord.posixAttributes`. It is never empty. */
export function encodedChange({ posix, modified = null, accessed = null }: Change): Uint8Array {
  const { mode = null, uid = null, gid = null } = labelsIn(posix);
  const created = posix?.created ?? null;
  if (mode !== null && mode > MODE_BITS)
    throw new HoldfastError(
      ErrorCode.INVALID_PARAMETER,
      `mode 0${mode.toString(8)} has more than twelve bits`,
    );
  return v1.SetAttributesRequest.encode({ posix: { mode, uid, gid, created }, modified, accessed }).finish();
}

/** The labels of a file that the call may create. Other sessions have none. */
export function labelsOfNew(
  core: NodeCore,
  { session }: Caller,
  { posix }: Change,
): { posixAttributes?: Uint8Array } {
  return session.record.posix && posix ? { posixAttributes: encodedChange({ posix }) } : {};
}

export function hasNoContent(path: string): HoldfastError {
  return new HoldfastError(ErrorCode.INVALID_PARAMETER, `${path}: it is a symbolic link, FIFO or socket`);
}

/** For `EffectRecord.labels` in a change of DOS attributes. They change no id, and tell the effect that the file's mode counts. */
export function unchangedLabels(core: NodeCore, share: string): Uint8Array | null {
  return core.aclMode(share) === "modes"
    ? v1.PosixAttributes.encode({ uid: NO_ID, gid: NO_ID }).finish()
    : null;
}
