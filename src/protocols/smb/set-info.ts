import { isSamePath } from "../../wire/folded.js";
import { access } from "../../wire/access.js";
import { Attribute } from "../../wire/attributes.js";
import { v1 } from "../../wire/index.js";
import { factsOf } from "./facts.js";
import { changeData, KeptTime } from "./kept-time.js";
import { body, bytes, part, struct, u16, u32, u64, u8 } from "./layout.js";
import type { Open } from "./opens.js";
import { replayedLink } from "./replays.js";
import type { Body, Request } from "./request.js";
import { resolvePath } from "./resolve-path.js";
import { SmbError, Status } from "./errors.js";
import { fileTime } from "./times.js";

const setRequest = body(33, {
  type: u8(2),
  class: u8(3),
  length: u32(4),
  offset: u16(8),
  file: bytes(16, 16),
});
const setAnswer = body(2, {});

const basic = struct(36, { created: u64(0), accessed: u64(8), written: u64(16), attributes: u32(32) });
const naming = struct(20, { replace: u8(0), nameLength: u32(16) });
const number = struct(8, { value: u64(0) });
const mark = struct(1, { delete: u8(0) });

const FILE = 1;
const RENAME = 10;
const DISPOSITION = 13;

export async function setInfo(request: Request): Promise<Body> {
  const { type, class: infoClass, length, offset, file } = setRequest.read(request.body);
  request.pays(length);
  const data = part(request.message, offset, length);
  const open = request.file(file);
  if (type !== FILE) throw new SmbError(Status.NOT_SUPPORTED);
  const change = CHANGES.get(infoClass);
  if (change === undefined)
    throw new SmbError(NOT_KEPT.has(infoClass) ? Status.NOT_SUPPORTED : Status.INVALID_INFO_CLASS);
  if (open.gone === null) await change(request, open, data);
  else if (!(await repeats(request, open, infoClass, data))) throw new SmbError(Status.OBJECT_NAME_NOT_FOUND);
  return setAnswer.write({});
}

/** True when a replay asks for the very change that its first run has made. */
async function repeats(request: Request, open: Open, infoClass: number, data: Buffer): Promise<boolean> {
  if (open.gone?.kind === v1.EffectKind.EFFECT_DELETE)
    return infoClass === DISPOSITION && mark.read(data).delete !== 0;
  if (infoClass !== RENAME) return false;
  return isSamePath(open.gone?.targetPath ?? "", (await target(request, open, data)).targetPath ?? "");
}

type Change = (request: Request, open: Open, data: Buffer) => Promise<unknown>;

const CHANGES = new Map<number, Change>([
  [4, setBasic],
  [RENAME, rename],
  [11, link],
  [
    DISPOSITION,
    (request, open, data) => set(request, open, { deleteOnClose: mark.read(data).delete !== 0 }, true),
  ],
  [14, setPosition],
  // Write-through and the like: nothing that a share keeps.
  [16, mayChange],
  [19, setAllocation],
  [20, (request, open, data) => setEnd(request, open, number.read(data).value)],
]);

/** Extended attributes, short names, valid data length, and others that exist. */
const NOT_KEPT: ReadonlySet<number> = new Set([15, 29, 32, 33, 39, 40, 41, 43]);

function set(
  request: Request,
  open: Open,
  change: v1.ISetInfoRequest,
  waits = false,
): Promise<v1.IFileResponse> {
  return request.ask({ setInfo: { handle: open.handle, ...change } }, { once: true, waits });
}

/** In place of a time: changes through this open do not move it (-1), or do so again (-2). */
const FREEZE = 2n ** 64n - 1n;
const THAW = 2n ** 64n - 2n;
/** Times that say "leave it as it is". */
const UNTOUCHED: ReadonlySet<bigint> = new Set([0n, FREEZE, THAW]);

async function setBasic(request: Request, open: Open, data: Buffer): Promise<void> {
  const { created, accessed, written, attributes } = basic.read(data);
  if (open.directory && attributes & Attribute.TEMPORARY) throw new SmbError(Status.INVALID_PARAMETER);
  if (written !== 0n && (open.access & access.writeAttributes) === 0)
    throw new SmbError(Status.ACCESS_DENIED);
  const change: v1.IBasicInfo = { attributes };
  if (attributes !== 0 && (attributes & Attribute.ARCHIVE) === 0) change.archived = true;
  if (!UNTOUCHED.has(written)) change.modified = fileTime(written);
  if (!UNTOUCHED.has(accessed)) change.accessed = fileTime(accessed);
  if (!UNTOUCHED.has(created)) change.created = fileTime(created);
  const apply = () => set(request, open, { basic: change });
  if (change.modified && open.keptTime !== null) await open.keptTime.replace(change.modified, apply);
  else if (attributes !== 0 || change.modified || change.accessed || change.created) await apply();
  if (written === THAW) {
    await open.keptTime?.settled();
    open.keptTime = null;
  } else if (written !== 0n) open.keptTime ??= new KeptTime();
}

/** Of what is kept here: a client that has lost a connection may have sent it before. */
function mayChange(request: Request, { handle }: Open): Promise<v1.IFileResponse> {
  return request.ask({ stat: { handle, modifying: true } });
}

async function setPosition(request: Request, open: Open, data: Buffer): Promise<void> {
  await mayChange(request, open);
  open.position = number.read(data).value;
}

async function target(request: Request, open: Open, data: Buffer): Promise<v1.IRenameRequest> {
  const { replace, nameLength } = naming.read(data);
  const name = part(data, 20, nameLength).toString("utf16le");
  const targetPath = await resolvePath(request, name.replace(/^\\/, ""));
  if (targetPath === "") throw new SmbError(Status.OBJECT_NAME_INVALID);
  return { handle: open.handle, targetPath, replace: replace !== 0, ignoreCase: true };
}

// Others may have to give up their handles first.
async function rename(request: Request, open: Open, data: Buffer): Promise<v1.IFileResponse> {
  return request.ask({ rename: await target(request, open, data) }, { once: true, waits: true });
}

async function link(request: Request, open: Open, data: Buffer): Promise<unknown> {
  const wanted = await target(request, open, data);
  return request
    .ask({ link: wanted }, { once: true, waits: true })
    .catch((error: unknown) => replayedLink(request, wanted.targetPath ?? "", error));
}

function setEnd(request: Request, open: Open, end: bigint): Promise<v1.IFileResponse> {
  if (end > BigInt(Number.MAX_SAFE_INTEGER)) throw new SmbError(Status.INVALID_PARAMETER);
  return changeData(request, open, () => set(request, open, { endOfFile: Number(end) }, true));
}

/** Room is given out when data is written: only what is cut off changes something. */
async function setAllocation(request: Request, open: Open, data: Buffer): Promise<void> {
  const { value } = number.read(data);
  const { stat } = await request.ask({ stat: { handle: open.handle } });
  if (value < factsOf(stat?.info).size) await setEnd(request, open, value);
}
