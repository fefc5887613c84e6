import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** This module and the bundle are equally deep in the package. Most other modules are not. */
const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

/** The absolute path of a file or directory of this package. */
export function packagePath(path: string): string {
  return join(ROOT, path);
}
