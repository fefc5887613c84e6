import { isAbsolute, relative, sep } from "node:path";

/** True if `path` is `directory` or below it. Follows no links. */
export function isWithin(directory: string, path: string): boolean {
  const rest = relative(directory, path);
  return rest !== ".." && !rest.startsWith(`..${sep}`) && !isAbsolute(rest);
}
