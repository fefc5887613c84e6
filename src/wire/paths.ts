/** The folder that holds `path`; the empty path for a name directly below the share's root. */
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
