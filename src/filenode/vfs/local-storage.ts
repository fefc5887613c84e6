/** File systems of this host alone, by the type that `statfs` tells: ext, XFS, Btrfs, tmpfs, overlay, ZFS, F2FS. */
export const LOCAL_TYPES: ReadonlySet<number> = new Set([
  0xef53, 0x58465342, 0x9123683e, 0x01021994, 0x794c7630, 0x2fc12fc1, 0xf2f52010,
]);
