import { VISIBLE } from "../../../acl/rights.js";
import { access } from "../../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { limits } from "../../../wire/limits.js";
import { fileInformation, type FileInformation } from "../file-information.js";
import type { Cursor, Open } from "../model.js";
import { decodeName, wireName } from "../names.js";
import { isPattern, literalOf, matcher, PATTERN_LENGTH_MAX } from "../patterns.js";
import type { Body, Request } from "../request.js";
import { listedName, resolveChild, statPath } from "../resolve-path.js";
import { SmbError } from "../wire/errors.js";
import {
  FILE_BOTH_DIR_INFORMATION,
  FILE_DIRECTORY_INFORMATION,
  FILE_FULL_DIR_INFORMATION,
  FILE_ID_BOTH_DIR_INFORMATION,
  FILE_ID_EXTD_DIR_INFORMATION,
  FILE_ID_FULL_DIR_INFORMATION,
  FILE_NAMES_INFORMATION,
} from "../wire/fscc.js";
import { chained, gap, part, utf16 } from "../wire/layout.js";
import {
  outputResponse,
  QueryDirectoryRequest,
  SMB2_REOPEN,
  SMB2_RESTART_SCANS,
  SMB2_RETURN_SINGLE_ENTRY,
} from "../wire/messages.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_INFO_LENGTH_MISMATCH,
  STATUS_INVALID_PARAMETER,
  STATUS_NO_MORE_FILES,
  STATUS_NO_SUCH_FILE,
  STATUS_OBJECT_NAME_INVALID,
} from "../wire/status.js";
import { admitFlags, CODES, FLAGS, handlersOf } from "../support.js";

type EntryLayout = Pick<typeof FILE_ID_BOTH_DIR_INFORMATION, "write" | "length">;

const layoutOf = handlersOf<typeof CODES.queryDirectory, EntryLayout>(CODES.queryDirectory, {
  FileDirectoryInformation: FILE_DIRECTORY_INFORMATION,
  FileFullDirectoryInformation: FILE_FULL_DIR_INFORMATION,
  FileBothDirectoryInformation: FILE_BOTH_DIR_INFORMATION,
  FileNamesInformation: FILE_NAMES_INFORMATION,
  FileIdBothDirectoryInformation: FILE_ID_BOTH_DIR_INFORMATION,
  FileIdFullDirectoryInformation: FILE_ID_FULL_DIR_INFORMATION,
  FileIdExtdDirectoryInformation: FILE_ID_EXTD_DIR_INFORMATION,
});

/** The typical size of an entry, by which the number to fetch is estimated. */
const ENTRY_BYTES = 128;
/** Asks the file node to read the directory once for all pages. */
const NEW_LISTING = 1;

/** SMB2_QUERY_DIRECTORY (MS-SMB2 3.3.5.18). */
export function queryDirectory(request: Request): Promise<Body> {
  const fields = QueryDirectoryRequest.read(request.body);
  request.verifyCreditCharge(fields.OutputBufferLength);
  const open = request.file(fields.FileId);
  if (!open.directory) throw new SmbError(STATUS_INVALID_PARAMETER);
  const layout = layoutOf(fields.FileInformationClass);
  const flags = admitFlags(FLAGS.queryDirectory, fields.Flags);
  const pattern = part(request.message, fields.FileNameOffset, fields.FileNameLength).toString("utf16le");
  if (pattern.length > PATTERN_LENGTH_MAX) throw new SmbError(STATUS_OBJECT_NAME_INVALID);
  const response = Promise.resolve(open.listed).then(() => {
    const cursor = cursorOf(open, pattern, flags);
    const maxOutput = Math.min(fields.OutputBufferLength, limits.chunkBytesMax);
    const page = new Page(layout, maxOutput, (flags & SMB2_RETURN_SINGLE_ENTRY) !== 0);
    return request.connection.backpressure.reserve(maxOutput, () => list(request, open, cursor, page));
  });
  open.listed = response.catch(() => {});
  return response;
}

async function list(request: Request, open: Open, cursor: Cursor, page: Page): Promise<Body> {
  await fill(request, open, cursor, page);
  if (page.isEmpty) {
    if (page.isFull) throw new SmbError(STATUS_INFO_LENGTH_MISMATCH);
    throw new SmbError(cursor.begun ? STATUS_NO_MORE_FILES : STATUS_NO_SUCH_FILE);
  }
  cursor.begun = true;
  return outputResponse(page.finish());
}

function cursorOf(open: Open, pattern: string, flags: number): Cursor {
  const again = (flags & (SMB2_RESTART_SCANS | SMB2_REOPEN)) !== 0;
  if (open.cursor !== null && !again) return open.cursor;
  // The position is lost with the connection, and so is the pattern: starting again would return other names, and some twice.
  if (open.isReconnected && !again && pattern === "") throw new SmbError(STATUS_INVALID_PARAMETER);
  // A restart without a pattern keeps the previous one.
  const kept = pattern === "" && open.cursor !== null ? open.cursor.pattern : pattern || "*";
  open.cursor = { pattern: kept, after: "", listing: NEW_LISTING, dots: 0, begun: false, ended: false };
  return open.cursor;
}

/** Puts entries on the page until it is full or the directory ends. */
async function fill(request: Request, open: Open, cursor: Cursor, page: Page): Promise<void> {
  const { pattern } = cursor;
  if (cursor.ended) return;
  if (!isPattern(pattern)) {
    await addNamed(request, open, pattern, page);
    // An entry that has not fitted is still to come.
    cursor.ended = !(page.isEmpty && page.isFull);
    return;
  }
  const matches = matcher(pattern);
  if (cursor.dots < DOTS.length) {
    const info = await request.info(open);
    for (; cursor.dots < DOTS.length; cursor.dots++) {
      const name = DOTS[cursor.dots] ?? "";
      if (matches(name) && !page.add(name, fileInformation(info))) return;
    }
  }
  let directory: string | undefined;
  const wanted = { handle: open.handle, containing: literalOf(pattern) };
  for (let skipped = 0; !page.isFull; ) {
    // The fewer names match, the more are fetched.
    const limit = Math.min(limits.pageMax, Math.ceil(page.left / ENTRY_BYTES) + skipped);
    skipped += limit;
    const { after, listing } = cursor;
    const { list } = await request.call({ list: { ...wanted, after, listing, limit } });
    cursor.listing = list?.listing || NEW_LISTING;
    for (const entry of list?.entries ?? []) {
      const name = entry.name ?? "";
      let listed = wireName(name);
      if (decodeName(listed) !== name) {
        directory ??= (await request.info(open)).path ?? "";
        listed = await listedName(request, directory, name);
      }
      if (matches(listed)) {
        if (!page.add(listed, fileInformation(entry))) return;
        skipped -= 1;
      }
      cursor.after = name;
    }
    // Files that were deleted meanwhile have no entry.
    cursor.after = list?.after || cursor.after;
    if (!list?.more) {
      cursor.ended = true;
      return;
    }
  }
}

const DOTS = [".", ".."];

/** A pattern without special characters is a name: the directory need not be read for it. */
async function addNamed(request: Request, open: Open, name: string, page: Page): Promise<void> {
  if ((open.grantedAccess & access.readData) === 0) throw new SmbError(STATUS_ACCESS_DENIED);
  const own = await request.info(open);
  if (DOTS.includes(name)) return void page.add(name, fileInformation(own));
  if (/[\\/]/.test(name)) return;
  const directory = own.path ?? "";
  const hides = request.connection.server.node.aclMode(request.tree.share?.name ?? "") === "access-based";
  const path = await resolveChild(request, directory, name);
  const info = await statPath(request, path, hides ? VISIBLE : 0).catch((error: unknown) => {
    if (hides && HoldfastError.from(error).code === ErrorCode.ACCESS_DENIED) return null;
    throw error;
  });
  if (info !== null) page.add(await listedName(request, directory, info.name ?? name), fileInformation(info));
}

/** The entries of one response. */
class Page {
  private readonly entries: Buffer[] = [];
  private used = 0;
  /** Another entry did not fit, or is not wanted. */
  isFull = false;

  constructor(
    private readonly layout: EntryLayout,
    private readonly maxOutput: number,
    private readonly single: boolean,
  ) {}

  get isEmpty(): boolean {
    return this.entries.length === 0;
  }

  get left(): number {
    return this.single ? 1 : Math.max(1, this.maxOutput - this.used);
  }

  /** False if it does not fit. */
  add(name: string, file: FileInformation): boolean {
    const text = utf16(name);
    const entry = this.layout.write(
      { FileId: file.IndexNumber, FileNameLength: text.length, ...file },
      text.length,
    );
    text.copy(entry, this.layout.length);
    if (this.isFull || this.used + entry.length > this.maxOutput) {
      this.isFull = true;
      return false;
    }
    this.entries.push(entry);
    this.used += entry.length + gap(entry.length);
    this.isFull = this.single;
    return true;
  }

  finish(): Buffer {
    return chained(this.entries);
  }
}
