/** Attributes of files in `FileInfo.attributes`, with the values that SMB gives them. */
export const Attribute = {
  READ_ONLY: 0x1,
  HIDDEN: 0x2,
  SYSTEM: 0x4,
  DIRECTORY: 0x10,
  ARCHIVE: 0x20,
  NORMAL: 0x80,
  TEMPORARY: 0x100,
  SPARSE_FILE: 0x200,
} as const;

/** Those that a file keeps as they were set. */
export const KEPT_ATTRIBUTES = Attribute.READ_ONLY | Attribute.HIDDEN | Attribute.SYSTEM;
