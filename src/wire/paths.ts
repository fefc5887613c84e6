/** The directory that holds `path`; the empty path for a name directly below the share's root. */
export function parentOf(path: string): string {
  const cut = path.lastIndexOf("/");
  return cut < 0 ? "" : path.slice(0, cut);
}

/** The last part of a path. */
export function baseName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

/** True when `path` lies below `directory`. Everything but the root itself lies below the root. */
export function isBelow(path: string, directory: string): boolean {
  if (directory === "") return path !== "";
  return path.length > directory.length && path.startsWith(directory) && path[directory.length] === "/";
}

/** The named streams of `FILE` have the paths `FILE/.holdfast-streams/NAME`. */
export const STREAMS = ".holdfast-streams";

export function streamsDirectory(file: string): string {
  return file === "" ? STREAMS : `${file}/${STREAMS}`;
}

/** The file that a path names a stream of; null for any other path. */
export function fileOfStream(path: string): string | null {
  if (!path.includes(STREAMS)) return null;
  const directory = parentOf(path);
  return baseName(directory) === STREAMS ? parentOf(directory) : null;
}

/** The directory that holds a file, or the file of a stream. */
export function directoryOf(path: string): string {
  return parentOf(fileOfStream(path) ?? path);
}

/** A share as it was at a time is `.holdfast-snapshots/@GMT-YYYY.MM.DD-HH.MM.SS`. */
export const SNAPSHOTS = ".holdfast-snapshots";

export function isInSnapshot(path: string): boolean {
  return path === SNAPSHOTS || isBelow(path, SNAPSHOTS);
}

/** The name of the snapshot of a time, in UTC (MS-SMB2 2.2.32.2). */
export function snapshotToken(ms: number): string {
  const [date = "", time = ""] = new Date(ms).toISOString().slice(0, 19).split("T");
  return `@GMT-${date.replaceAll("-", ".")}-${time.replaceAll(":", ".")}`;
}

/** True for the root of the share, now or in a snapshot. */
export function isRoot(path: string): boolean {
  return path === "" || (isInSnapshot(path) && path.split("/").length <= 2);
}

/** A file that has lost its name while it is open lives on under this, and the id of the effect (semantics.md P7). */
export const REMOVED = ".holdfast-removed-";

export function isRemoved(path: string): boolean {
  return path.startsWith(REMOVED, path.lastIndexOf("/") + 1);
}
