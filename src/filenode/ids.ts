const SHORT = 64;

/** A binary id as a map key: one character a byte. */
export function idKey(id: Uint8Array | null | undefined): string {
  if (!id || id.length === 0) return "";
  // Asking a short array for its buffer makes one.
  if (id.length <= SHORT) return String.fromCharCode.apply(null, id as unknown as number[]);
  return Buffer.from(id.buffer, id.byteOffset, id.byteLength).toString("latin1");
}
