/** On Linux. Node 20 has no name for it, and calls it an unknown error. */
const EDQUOT = -122;

/** The errno name of something thrown by node:fs, or the empty string. */
export function errnoOf(thrown: unknown): string {
  const { code, errno } = (thrown ?? {}) as { code?: unknown; errno?: unknown };
  if (errno === EDQUOT) return "EDQUOT";
  return typeof code === "string" ? code : "";
}
