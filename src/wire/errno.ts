/** On Linux. Node 20 has no names for these, and calls them unknown errors. */
const UNNAMED = new Map<unknown, string>([
  [-77, "EBADFD"],
  [-116, "ESTALE"],
  [-122, "EDQUOT"],
]);

/** The errno name of something thrown by node:fs, or the empty string. */
export function errnoOf(thrown: unknown): string {
  const { code, errno } = (thrown ?? {}) as { code?: unknown; errno?: unknown };
  return UNNAMED.get(errno) ?? (typeof code === "string" ? code : "");
}
