import type { NodeConfig } from "../node/config.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { EXIT } from "./exit-codes.js";
import { requireNodeParts } from "./node-parts.js";

/** The configuration of a node of this host, for commands that work on its data directory. */
export async function nodeConfig(file: string): Promise<NodeConfig> {
  requireNodeParts();
  const { loadConfig } = await import("../node/config.js");
  return inOurWords(async () => loadConfig({ file, env: process.env, settings: [] }));
}

/** What ends a node with a code of its own is an error like others here. */
export async function inOurWords<T>(run: () => Promise<T>): Promise<T> {
  const { NodeExitError } = await import("../runtime/exit-codes.js");
  try {
    return await run();
  } catch (thrown) {
    if (!(thrown instanceof NodeExitError)) throw thrown;
    const code = thrown.exitCode === EXIT.usage ? ErrorCode.INVALID_ARGUMENT : ErrorCode.STORAGE_FAILED;
    throw new HoldfastError(code, thrown.message, { next: thrown.next, cause: thrown });
  }
}
