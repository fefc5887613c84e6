/** File systems of this host alone, by the type that `statfs` tells: ext, XFS, Btrfs, tmpfs, overlay, ZFS, F2FS. */
export const LOCAL_TYPES: ReadonlySet<number> = new Set([
  0xef53, 0x58465342, 0x9123683e, 0x01021994, 0x794c7630, 0x2fc12fc1, 0xf2f52010,
]);

export const FUSE_TYPE = 0x65735546;

/**
 * File systems whose page cache does not learn of other hosts' writes, and which take unaligned direct I/O: FUSE (ceph-fuse,
 * GlusterFS), NFS, the two types of the SMB client, 9p.
 */
const INCOHERENT_TYPES: ReadonlySet<number> = new Set([
  FUSE_TYPE,
  0x6969,
  0xff534d42,
  0xfe534d42,
  0x01021997,
]);

/** Cluster file systems in the kernel (CephFS, GFS2, Lustre) are not among them: they invalidate each other's caches. */
export function isIncoherent(type: number): boolean {
  // The type is signed on some platforms.
  return INCOHERENT_TYPES.has(type >>> 0);
}
