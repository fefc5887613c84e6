import type { v1 } from "./index.js";

/**
 * True for a resume at `node` that its client has given up. It would end the connection that the client uses now, with its
 * non-durable handles. A round asks several nodes, and only the first to commit may repeat its command (semantics.md B8).
 */
export function isLateResume(
  { resumeRound, owner }: v1.ISessionRecord,
  round: number,
  node: string,
): boolean {
  const latest = resumeRound ?? 0;
  return round > 0 && (round < latest || (round === latest && owner !== node));
}
