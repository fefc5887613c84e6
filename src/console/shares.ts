import type { StatusRow } from "../admin/status.js";
import type { MountView, ShareView } from "./picture.js";

type Row = Pick<StatusRow, "node" | "error" | "shares" | "smbAddress" | "nfsAddress" | "webdavUrl">;

/** Each share with the state of its mount on every host, and the addresses at which clients mount it. */
export function shareViews(rows: readonly Row[]): ShareView[] {
  const names = new Set(rows.flatMap(({ shares }) => shares.map(({ name }) => name)));
  return [...names].sort().map((name) => {
    const mounts = rows.flatMap((row) => mountView(row, name));
    const serving = mounts.find(({ health }) => health === "healthy" || health === "degraded") ?? mounts[0];
    const row = rows.find(({ node }) => node === serving?.node);
    const nfsAddress = row?.shares.some((share) => share.name === name && share.nfs) ? row.nfsAddress : "";
    return { name, mounts, smbAddress: row?.smbAddress ?? "", nfsAddress, webdavUrl: row?.webdavUrl ?? "" };
  });
}

/** Nothing for a node that responds and does not have the share, such as one that only votes. */
function mountView({ node, error, shares }: Row, share: string): MountView[] {
  if (error !== null) return [{ node, health: "unknown", path: "", problem: "the node does not respond" }];
  return shares
    .filter(({ name }) => name === share)
    .map(({ health, path, problem }) => ({ node, health, path, problem }));
}
