import { join } from "node:path";
import { stringify } from "yaml";
import { LOCAL_CLUSTER_ID } from "../wire/local-cluster-id.js";

/** One node of a cluster on this host. */
export interface LocalNode {
  readonly name: string;
  readonly raftId: number;
  readonly grpc: string;
  readonly http: string;
  /** Where SMB clients connect; absent: they cannot. */
  readonly smb?: string;
  /** Where NFS clients connect; absent: they cannot. */
  readonly nfs?: string;
  /** Where WebDAV clients connect; absent: they cannot. */
  readonly dav?: string;
  /** Where browsers find the console; absent: they do not. */
  readonly console?: string;
  /** Its own directory. */
  readonly data: string;
  /** Its configuration file. */
  readonly config: string;
}

/** A directory of this host under the name that clients use. */
export interface LocalShare {
  readonly name: string;
  readonly path: string;
}

/** HTTP is this much above gRPC. */
export const HTTP_OFFSET = 100;
export const SMB_OFFSET = 200;
export const DAV_OFFSET = 300;
export const CONSOLE_OFFSET = 400;
export const NFS_OFFSET = 500;

/** Nodes n1, n2, ... on loopback from `basePort` on, with their directories under `data`. */
export function localNodes(data: string, basePort: number, count = 3, hasNfs = false): LocalNode[] {
  return Array.from({ length: count }, (_, i) => {
    const name = `n${i + 1}`;
    const directory = join(data, name);
    return {
      name,
      raftId: i + 1,
      grpc: `127.0.0.1:${basePort + i}`,
      http: `127.0.0.1:${basePort + i + HTTP_OFFSET}`,
      smb: `127.0.0.1:${basePort + i + SMB_OFFSET}`,
      dav: `127.0.0.1:${basePort + i + DAV_OFFSET}`,
      console: `127.0.0.1:${basePort + i + CONSOLE_OFFSET}`,
      ...(hasNfs ? { nfs: `127.0.0.1:${basePort + i + NFS_OFFSET}` } : {}),
      data: directory,
      config: join(directory, "node.yaml"),
    };
  });
}

/**
 * The configuration file of one of them. A single path is the share `demo`. `options` are timeouts and bounds other than the defaults, `users` the file of the
 * people who may come over SMB and WebDAV, `operator` the one of them who may use the console, and as whom NFS clients act.
 */
export function localConfig(
  node: LocalNode,
  nodes: readonly LocalNode[],
  shares: string | readonly LocalShare[],
  options: Readonly<Record<string, number>> = {},
  users?: string,
  operator?: string,
): string {
  const hasNfs = node.nfs !== undefined && operator !== undefined;
  return `# Written by holdfast up at each start; further settings go on the command line: holdfast node --config ... --set path=value\n${stringify(
    {
      name: node.name,
      cluster: {
        id: LOCAL_CLUSTER_ID,
        members: nodes.map(({ name, raftId, grpc, http }) => ({ name, raftId, grpc, http })),
      },
      data: node.data,
      // `up` has checked that no other cluster has them. It goes on with the files also when the nodes' data were removed.
      shares: (typeof shares === "string" ? [{ name: "demo", path: shares }] : shares).map((share) => ({
        ...share,
        adopt: "always",
        ...(hasNfs ? { nfs: [{ from: "127.0.0.0/8", as: `user:${operator}` }] } : {}),
      })),
      ...(users === undefined ? {} : { users }),
      ...(users === undefined || node.smb === undefined ? {} : { smb: { listen: node.smb } }),
      ...(hasNfs ? { nfs: { listen: node.nfs } } : {}),
      ...(users === undefined || node.dav === undefined ? {} : { dav: { listen: node.dav } }),
      ...(operator === undefined || node.console === undefined
        ? {}
        : { console: { listen: node.console, operators: [operator] } }),
      ...(Object.keys(options).length === 0 ? {} : { options }),
    },
  )}`;
}

/** What a node says to a health check; null when it is gone, or too busy to answer in time. A cordoned one has started, too. */
export async function askHttp(node: LocalNode, check: "livez" | "readyz"): Promise<Response | null> {
  try {
    const response = await fetch(`http://${node.http}/${check}?exclude=not-cordoned`, {
      signal: AbortSignal.timeout(3_000),
    });
    await response.arrayBuffer();
    return response;
  } catch {
    return null;
  }
}
