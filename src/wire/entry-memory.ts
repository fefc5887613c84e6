const SLAB_BYTES = 32 * 1024;

let slab = new ArrayBuffer(0);
let used = 0;

/**
 * Memory for the data of a log entry. Entries share slabs, because a buffer of its own costs ten times as much as copying an entry
 * does. They are cut from the log in order, so none keeps the others for long. A view into Node's pool or a socket's chunk would.
 */
export function entryMemory(length: number): Uint8Array {
  if (length > SLAB_BYTES / 8) return new Uint8Array(length);
  if (used + length > slab.byteLength) [slab, used] = [new ArrayBuffer(SLAB_BYTES), 0];
  used += length;
  return new Uint8Array(slab, used - length, length);
}
