import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { shareKey } from "../../wire/share-key.js";

/** A file as programs and people name it, taken apart. `path` has no leading slash and is empty for the share itself. */
export interface FilePath {
  readonly share: string;
  readonly path: string;
}

/** Takes "share:/dir/file" apart. The server checks the rest; here only what cannot be sent as meant. */
export function parsePath(text: string): FilePath {
  const match = /^([^:/\\]+):\/?(.*)$/s.exec(text);
  if (match === null)
    throw new HoldfastError(ErrorCode.OBJECT_NAME_INVALID, `${JSON.stringify(text)} is not a path`, {
      next: 'a path is "share:/directory/file", as in "demo:/hello.txt"',
    });
  return { share: match[1] as string, path: (match[2] as string).replace(/\/+$/, "") };
}

/** The path of a new name for `source`, which has to be in the same share. */
export function pathInShare(target: string, share: string, source: string): string {
  const parsed = parsePath(target);
  if (shareKey(parsed.share) === shareKey(share)) return parsed.path;
  throw new HoldfastError(ErrorCode.INVALID_PARAMETER, `${target} is in another share than ${source}`, {
    next: "copy the file and remove the original",
  });
}
