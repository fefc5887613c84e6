import { rmdir, unlink } from "node:fs/promises";
import { errnoOf } from "../wire/errno.js";
import { openEntries } from "./directory-entries.js";
import { isStagedBeside } from "./names.js";
import { isOwnerRecord } from "./owner-records.js";

/**
 * Empties a directory that holds nothing but owner records without their files, and staged content. No client could remove
 * those. False: it holds something else, and nothing was removed.
 */
export async function removeLeftovers(directory: string): Promise<boolean> {
  const paths: string[] = [];
  for await (const entry of await openEntries(directory)) {
    const name = entry.name.toString();
    if (!isOwnerRecord(name) && !isStagedBeside(name)) return false;
    paths.push(`${directory}/${name}`);
  }
  for (const path of paths)
    await unlink(path).catch(async (error: unknown) => {
      if (errnoOf(error) === "EISDIR") await rmdir(path);
      // An upload in flight may have moved it meanwhile.
      else if (errnoOf(error) !== "ENOENT") throw error;
    });
  return true;
}
