import { closing } from "../../runtime/closing.js";
import { ErrorCode } from "../../wire/errors.js";
import { limits } from "../../wire/limits.js";
import type { Vfs } from "../../vfs/api.js";
import { EFFECTS_DIRECTORY } from "../../vfs/paths.js";
import { unless } from "../../vfs/names.js";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** The line in a small file of the work directory. Empty if the file is absent, or torn: then it lacks its newline. */
export async function readNote(vfs: Vfs, path: string): Promise<string> {
  if ((await vfs.stat(path)) === null) return "";
  return closing(await vfs.open(path, { write: false }), async (file) => {
    const text = decoder.decode(await file.read(0, limits.pathBytesMax + 1));
    return text.endsWith("\n") ? text.slice(0, -1) : "";
  });
}

/** Durable when it resolves. */
export async function writeNote(vfs: Vfs, path: string, line: string): Promise<void> {
  await unless(
    ErrorCode.OBJECT_NAME_COLLISION,
    vfs.create(path).then((file) => file.close()),
  );
  await closing(await vfs.open(path, { write: true }), async (file) => {
    await file.truncate(0);
    await file.write(0, encoder.encode(`${line}\n`));
    await file.sync();
  });
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
}
