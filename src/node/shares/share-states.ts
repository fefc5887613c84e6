import type { ShareMonitor } from "../../vfs/shares/monitor.js";
import { isUnspecified, parseAddress } from "../../wire/address.js";
import type { v1 } from "../../wire/index.js";
import type { NodeConfig } from "../config.js";

type Monitor = Pick<ShareMonitor, "share" | "path" | "checking" | "unserved" | "doubts"> &
  Partial<Pick<ShareMonitor, "representative">>;

/** The health of each share's storage on this host. `stalls` are the lease keeper's doubts, which begin with "share NAME: ". */
export function shareStates(monitors: readonly Monitor[], stalls: readonly string[]): v1.IShareState[] {
  return monitors.map(({ share, path, checking, unserved, doubts, representative = share }) => {
    const state = (health: string, problems: readonly string[]) => {
      const bare = problems.map((text) =>
        text.replace(`share ${share} (${path}): `, "").replace(`share ${share}: `, ""),
      );
      return { name: share, path, health, problem: bare.join("; ") };
    };
    if (checking) return state("checking", []);
    const stallsOf = (name: string) =>
      stalls
        .filter((text) => text.startsWith(`share ${name}: `))
        .map((text) => text.replace(`share ${name}: `, ""));
    const own = unserved === "" ? stallsOf(share) : [unserved];
    const failures = own.length > 0 ? own : stallsOf(representative);
    if (failures.length > 0) return state("failed", failures);
    return state(doubts.length > 0 ? "degraded" : "healthy", doubts);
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
