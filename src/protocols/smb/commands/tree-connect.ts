import { limits } from "../../../wire/limits.js";
import { shareKey } from "../../../wire/share-key.js";
import { bestIngress, exposureOf, noteRejection, rightOf } from "../authorize.js";
import type { Tree } from "../model.js";
import type { Body, Request } from "../request.js";
import { FILE_ALL_ACCESS, FILE_GENERIC_EXECUTE, FILE_GENERIC_READ } from "../wire/create.js";
import { SmbError } from "../wire/errors.js";
import { part } from "../wire/layout.js";
import {
  CACHING_FLAGS,
  SMB2_SHARE_CAP_CONTINUOUS_AVAILABILITY,
  SMB2_SHARE_TYPE_DISK,
  SMB2_SHARE_TYPE_PIPE,
  SMB2_SHAREFLAG_ACCESS_BASED_DIRECTORY_ENUM,
  SMB2_SHAREFLAG_ENCRYPT_DATA,
  TreeConnectRequest,
  TreeConnectResponse,
} from "../wire/messages.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_BAD_NETWORK_NAME,
  STATUS_INSUFFICIENT_RESOURCES,
} from "../wire/status.js";

/** SMB2_TREE_CONNECT (MS-SMB2 3.3.5.7). */
export function treeConnect(request: Request): Body {
  const { session, connection, message } = request;
  const { PathOffset, PathLength } = TreeConnectRequest.read(request.body);
  // The server in \\server\share is ignored.
  const name = part(message, PathOffset, PathLength).toString("utf16le").split("\\").at(-1) ?? "";
  const key = shareKey(name);
  const shares = connection.server.shares();
  const share =
    shares.find((each) => each.name === name) ??
    shares.find((each) => shareKey(each.name ?? "") === key) ??
    null;
  if (share === null && key !== "IPC$") throw new SmbError(STATUS_BAD_NETWORK_NAME);
  const right = share === null ? "write" : rightOf(session, share);
  const exposure = share && exposureOf(session, share);
  const rejection = exposure?.rejection(bestIngress(session, connection)) ?? "";
  // The client learns only the status.
  if (rejection !== "") connection.logRejection(rejection, { user: session.user?.name ?? "" });
  if (right === "none" || rejection !== "") {
    noteRejection(session, share?.name ?? "", request.header.Command, connection.address);
    throw new SmbError(STATUS_ACCESS_DENIED);
  }
  if (session.trees.size >= limits.smbTreesMax) throw new SmbError(STATUS_INSUFFICIENT_RESOURCES);
  const tree: Tree = {
    id: ++session.lastTreeId,
    share,
    get maximalAccess() {
      const mayWrite = share === null || rightOf(session, share) === "write";
      return mayWrite ? FILE_ALL_ACCESS : FILE_GENERIC_READ | FILE_GENERIC_EXECUTE;
    },
  };
  session.trees.set(tree.id, tree);
  request.compound.tree = tree;
  // Continuous availability makes clients request persistent handles.
  const isContinuous = share?.continuouslyAvailable && connection.negotiated.supportsPersistentHandles;
  const isAccessBased = connection.server.node.aclMode(share?.name ?? "") === "access-based";
  return TreeConnectResponse.write({
    ShareType: share === null ? SMB2_SHARE_TYPE_PIPE : SMB2_SHARE_TYPE_DISK,
    ShareFlags:
      CACHING_FLAGS[connection.server.offlineFilesOf?.(share?.name ?? "") ?? "none"] |
      (isAccessBased ? SMB2_SHAREFLAG_ACCESS_BASED_DIRECTORY_ENUM : 0) |
      (exposure?.encrypt ? SMB2_SHAREFLAG_ENCRYPT_DATA : 0),
    Capabilities: isContinuous ? SMB2_SHARE_CAP_CONTINUOUS_AVAILABILITY : 0,
    MaximalAccess: tree.maximalAccess,
  });
}
