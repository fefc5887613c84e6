/**
 * A copy of the configuration file as the running node has read it at its start, in its data directory. With it,
 * `holdfast node --check` names the changes that wait for a restart, although it asks no node.
 */
import { readFile, rm, stat, writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import type { Log } from "../runtime/api.js";

export const startedConfigFile = (data: string): string => join(data, "started-config.json");

/** To be called while the data directory is locked. Returns what removes the copy. */
export async function keepStartedConfig(
  data: string,
  file: string | undefined,
  log: Log,
): Promise<() => Promise<void>> {
  const remove = () => rm(startedConfigFile(data), { force: true });
  try {
    await remove();
    // A pipe cannot be read twice.
    if (file !== undefined && (await stat(file)).isFile()) {
      const copy = { file: resolve(file), content: await readFile(file, "base64") };
      await writeFile(startedConfigFile(data), JSON.stringify(copy), { mode: 0o600 });
    }
  } catch (error) {
    log.warn(
      { error: String(error) },
      "holdfast node --check will not know which changes wait for a restart",
    );
  }
  return remove;
}
