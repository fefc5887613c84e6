/**
 * A copy of the configuration file as the running node has read it at its start, in its data directory. With it,
 * `holdfast node --check` names the changes that wait for a restart, although it asks no node.
 */
import { readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Log } from "../runtime/api.js";
import { type ConfigSources, loadConfig, type NodeConfig } from "./config.js";

const copyIn = (data: string) => join(data, "started-config.json");

/** To be called while the data directory is locked. Returns what removes the copy. */
export function keepStartedConfig(data: string, file: string | undefined, log: Log): () => void {
  const remove = () => rmSync(copyIn(data), { force: true });
  try {
    remove();
    // A pipe cannot be read twice.
    if (file !== undefined && statSync(file).isFile()) {
      const copy = { file: resolve(file), content: readFileSync(file, "base64") };
      writeFileSync(copyIn(data), JSON.stringify(copy), { mode: 0o600 });
    }
  } catch (error) {
    log.warn(
      { error: String(error) },
      "holdfast node --check will not know which changes wait for a restart",
    );
  }
  return remove;
}

/** The copy with the flags and variables of `sources`, so that only the file makes a difference. Null: none of this file is known. */
export function startedConfig(data: string, sources: ConfigSources): NodeConfig | null {
  try {
    const { file, content } = JSON.parse(readFileSync(copyIn(data), "utf8")) as {
      file: string;
      content: string;
    };
    return file === resolve(sources.file ?? "") ? loadConfig(sources, Buffer.from(content, "base64")) : null;
  } catch {
    return null;
  }
}
