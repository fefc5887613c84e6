/**
 * The same file's identity for a host that is not told when it was made: the inode number alone. Identities are made by the
 * shares as "number-birth time", with zero for a time that is not known.
 */
export function withoutBirth(fileId: string): string {
  const cut = fileId.indexOf("-");
  return cut < 0 ? fileId : `${fileId.slice(0, cut)}-0`;
}

/** A file keeps its inode number in a snapshot, so its id there has the snapshot's time too. */
export function idInSnapshot(fileId: string, token: string): string {
  return fileId.replace("-", `@${token.replace(/\D/g, "")}-`);
}

/** The id that a file of a snapshot has on the storage. */
export function withoutSnapshot(fileId: string): string {
  return fileId.replace(/@\d*/, "");
}

export function isSnapshotId(fileId: string): boolean {
  return fileId.includes("@");
}
