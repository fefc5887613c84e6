import { template, withLine } from "./template.js";

export const NFS_PORT = 2049;
/** The nftables rule that shortens the pause of NFS clients, and the unit that loads it. */
export const NFS_RULE = "nfs.nft";
export const NFS_UNIT = "holdfast-nfs.service";
/** As the unit names it. */
export const NFT = "/usr/sbin/nft";

export function nfsRule(port: number): string {
  return withLine(template(NFS_RULE), "define port = ", String(port));
}
