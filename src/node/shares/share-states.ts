import type { ShareMonitor } from "../../vfs/shares/monitor.js";
import { isUnspecified, parseAddress } from "../../wire/address.js";
import type { v1 } from "../../wire/index.js";
import type { NodeConfig } from "../config.js";
import { type Condition, ofShare, withoutShare } from "../../wire/conditions.js";

type Monitor = Pick<
  ShareMonitor,
  "share" | "path" | "checking" | "rejection" | "conditions" | "representative"
>;

/** The health of each share's storage on this host. `stalls` are the lease keeper's conditions. */
export function shareStates(monitors: readonly Monitor[], stalls: readonly Condition[]): v1.IShareState[] {
  const stallsOf = (name: string) =>
    stalls.filter(({ subject }) => subject === ofShare(name)).map(withoutShare);
  return monitors.map((monitor) => {
    const { share, path, checking, rejection, representative } = monitor;
    const state = (health: string, problems: readonly string[]) => ({
      name: share,
      path,
      health,
      problem: problems.join("; "),
    });
    if (checking) return state("checking", []);
    const own = rejection === "" ? stallsOf(share) : [rejection];
    const failures = own.length > 0 ? own : stallsOf(representative);
    if (failures.length > 0) return state("failed", failures);
    const errors = monitor.conditions().filter(({ severity }) => severity === "error");
    return state(errors.length > 0 ? "degraded" : "healthy", errors.map(withoutShare));
  });
}

/** Where clients reach this node's SMB, NFS and WebDAV. A wildcard listen address stands for the node's advertised host. */
export function clientAddresses({
  smb,
  nfs,
  dav,
  advertise,
}: NodeConfig): Pick<v1.INodeState, "smbAddress" | "nfsAddress" | "webdavUrl"> {
  const reachable = (listen: string) => {
    const { host = "", port = 0 } = parseAddress(listen) ?? {};
    return isUnspecified(host) ? advertise.grpc.replace(/\d+$/, String(port)) : listen;
  };
  const scheme = dav?.certificate === undefined ? "http" : "https";
  const prefix = (dav?.pathPrefix ?? "").replace(/\/?$/, "/");
  return {
    smbAddress: smb === undefined ? "" : reachable(smb.listen),
    nfsAddress: nfs === undefined ? "" : reachable(nfs.listen),
    webdavUrl: dav === undefined ? "" : `${scheme}://${reachable(dav.listen)}${prefix}`,
  };
}
