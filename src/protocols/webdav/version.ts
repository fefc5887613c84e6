import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import { GROWING_MS, type Version, VersionReader } from "../../wire/file-version.js";
import { modifiedOf } from "./conditions.js";
import { NoResponse } from "./errors.js";
import type { Exchange } from "./exchange.js";
import type { OpenFile } from "./files.js";
import type { Place } from "./places.js";

/** Up to this size a file that may still grow is read twice. A checksum takes as long as all the rest of a GET. */
const SUMMED_BYTES_MAX = 256 * 1024 * 1024;
const TRIES_MAX = 5;

/** What was read of a file may be partly old and partly new. */
export class Changed extends NoResponse {
  constructor() {
    super("the file was changed while it was read");
  }
}

/** Opens a file for `use`; again where it was changed meanwhile, as long as nothing is answered. Throws Changed. */
export async function reading(
  { files, response }: Exchange,
  place: Place,
  use: (file: OpenFile, again: boolean) => Promise<void>,
): Promise<void> {
  for (let tries = 1; ; tries++) {
    const file = await files.open(place, "read");
    try {
      return await use(file, tries > 1);
    } catch (error) {
      const replaced = error instanceof HoldfastError && error.code === ErrorCode.FILE_CLOSED;
      if (!(replaced || error instanceof Changed)) throw error;
      if (response.headersSent || tries === TRIES_MAX) throw new Changed();
    } finally {
      await file.close().catch(() => undefined);
    }
  }
}

export function readerOf(file: OpenFile): VersionReader {
  return new VersionReader(file, { chunkBytes: limits.pieceBytesMax, changed: () => new Changed() });
}

/** The version to send of a file that is read whole. */
export async function versionToSend({ server }: Exchange, file: OpenFile): Promise<Version> {
  const ageMs = server.runtime.clock.wallMs() - modifiedOf(file.info);
  const mayGrow = ageMs <= GROWING_MS && (file.info.size ?? 0) <= SUMMED_BYTES_MAX;
  return mayGrow ? readerOf(file).checksummed() : { info: file.info };
}
