/** A routing server reports each peer to which it cannot forward, by a label in its own record. */
import { v1 } from "./index.js";
import { groupOf } from "./server-record.js";

const PREFIX = "unreachable/";
/** In characters, so that a label fits its limit of bytes in any script. */
const TEXT_MAX = 60;

/** A server that is up and keeps its keys, although requests for them fail at some of its peers. */
export interface UnreachableOwner {
  readonly owner: string;
  readonly group: string;
  /** The option `address` of the owner. */
  readonly address: string;
  /** The peers that report it, each with its cause, such as `ECONNREFUSED`. */
  readonly reports: readonly { readonly peer: string; readonly cause: string }[];
}

const shortened = (text: string) =>
  Array.from(text.replace(/\p{Cc}/gu, " "))
    .slice(0, TEXT_MAX)
    .join("");

/** The name and the value of the label that reports one incarnation of an owner. Without a cause, the value withdraws the report. */
export function unreachableLabel(owner: string, incarnation: number, cause: string | null): [string, string] {
  return [PREFIX + shortened(owner), cause === null ? "" : `${incarnation} ${shortened(cause)}`];
}

/** A report counts while its peer and that incarnation of its owner are up. */
export function unreachableOwners(nodes: readonly v1.INodeRecord[]): UnreachableOwner[] {
  const servers = nodes.filter(({ foreign, status }) => foreign && status === v1.NodeStatus.NODE_UP);
  const reporting = servers.filter(({ labels }) =>
    Object.keys(labels ?? {}).some((name) => name.startsWith(PREFIX)),
  );
  return servers.flatMap((record) => {
    const [owner, group] = [record.name ?? "", groupOf(record)];
    const [label, start] = unreachableLabel(owner, record.incarnation ?? 0, "");
    const reports = reporting.flatMap((peer) => {
      const value = peer.labels?.[label] ?? "";
      if (groupOf(peer) !== group || !value.startsWith(start)) return [];
      return [{ peer: peer.name ?? "", cause: value.slice(start.length) }];
    });
    return reports.length > 0 ? [{ owner, group, address: record.grpcAddress ?? "", reports }] : [];
  });
}
