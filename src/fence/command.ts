import type { Fence } from "../coordinator/index.js";
import type { Log } from "../runtime/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { type Run, runProgram, said } from "./program.js";

/** How a fence command is run. */
export interface FenceCommandOptions {
  /** Program and arguments; `{node}` and `{incarnation}` are replaced in each. No shell is involved. */
  readonly command: readonly string[];
  readonly timeoutMs: number;
  readonly log: Log;
  /** Absent: as a child of this process. */
  readonly run?: Run;
}

/**
 * A fence outside of Holdfast: a command (kill, power switch, cloud call) whose exit code 0 confirms that the node can do
 * no more harm. It is run before the node is declared down; while it fails the node's sessions are not taken over.
 */
export function fenceCommand({ command, timeoutMs, log, run = runProgram }: FenceCommandOptions): Fence {
  return async (node, incarnation) => {
    const [program = "", ...args] = command.map((part) =>
      part.replaceAll("{node}", node).replaceAll("{incarnation}", String(incarnation)),
    );
    const outcome = await run([program, ...args], timeoutMs);
    const output = said(outcome);
    if (outcome.failure === "") return `${program}: ${output || "exit code 0"}`;
    const why = output === "" ? outcome.failure : `${outcome.failure}: ${output}`;
    // Not the arguments: they may be passwords.
    log.error({ program, why }, "the fence command did not confirm that the node is fenced");
    throw new HoldfastError(ErrorCode.UNSUCCESSFUL, `fence command ${program}: ${why}`, {
      next: "fix the command, or verify by hand that the node is down and remove it",
    });
  };
}
