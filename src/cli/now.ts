import { usageError } from "./usage-error.js";

/** The flags of a command that can pass a lock or a key on before its holder has let go. */
export interface NowOptions {
  readonly now?: boolean;
  readonly reason?: string;
}

/** Those flags as fields of the request. The cluster checks the same, but only after the operator has confirmed. */
export function nowOf({ now = false, reason = "" }: NowOptions): { now: boolean; reason: string } {
  if (now && reason.trim() === "") throw usageError("--now needs a reason", "add --reason TEXT");
  return { now, reason };
}
