import { shareKey } from "../../wire/share-key.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { access as rights } from "../../wire/access.js";
import { body, part, u16, u32, u8 } from "./layout.js";
import type { Body, Request } from "./request.js";
import type { ShareRight } from "../../filenode/api.js";
import { noteRefusal } from "./authorize.js";
import { closeAll } from "./close.js";
import type { Session } from "./session.js";
import { SmbError, Status } from "./errors.js";

/** A share that a session has connected to. */
export interface Tree {
  readonly id: number;
  /** As the cluster has it; null: the pipes. */
  readonly share: v1.IShareRecord | null;
  /** The most that its user may now. */
  readonly access: number;
}

const connectRequest = body(9, { pathOffset: u16(4), pathLength: u16(6) });
const connectAnswer = body(16, { type: u8(2), flags: u32(4), capabilities: u32(8), access: u32(12) });
export const emptyBody = body(4, {});

const DISK = 1;
const PIPES = 2;
/** Clients keep no copies for work without a connection: they would not learn of changes. */
const NO_OFFLINE_FILES = 0x30;
/** Clients ask for persistent handles. */
const CONTINUOUSLY_AVAILABLE = 0x10;
export const ALL_ACCESS = rights.all;
const READ_ACCESS = 0x1200a9;

export function treeConnect(request: Request): Body {
  const { session, connection, message } = request;
  const { pathOffset, pathLength } = connectRequest.read(request.body);
  // Of \\server\share the server is the node that was reached.
  const path = part(message, pathOffset, pathLength).toString("utf16le").split("\\");
  const name = path.at(-1) ?? "";
  const key = shareKey(name);
  const shares = connection.server.shares();
  const share =
    shares.find((each) => each.name === name) ??
    shares.find((each) => shareKey(each.name ?? "") === key) ??
    null;
  if (share === null && key !== "IPC$") throw new SmbError(Status.BAD_NETWORK_NAME);
  const right = share === null ? "write" : rightOf(session, share);
  if (right === "none") {
    noteRefusal(session, share?.name ?? "", request.header.command);
    throw new SmbError(Status.ACCESS_DENIED);
  }
  if (session.trees.size >= limits.smbTreesMax) throw new SmbError(Status.INSUFFICIENT_RESOURCES);
  const tree: Tree = {
    id: ++session.lastTree,
    share,
    get access() {
      return share === null || rightOf(session, share) === "write" ? ALL_ACCESS : READ_ACCESS;
    },
  };
  session.trees.set(tree.id, tree);
  request.chain.tree = tree;
  const { keepsHandles } = connection.terms;
  return connectAnswer.write({
    type: share === null ? PIPES : DISK,
    flags: NO_OFFLINE_FILES,
    capabilities: share?.continuouslyAvailable && keepsHandles ? CONTINUOUSLY_AVAILABLE : 0,
    access: tree.access,
  });
}

/** What the session's user may do with a share. */
export function rightOf({ connection, user }: Session, share: v1.IShareRecord): ShareRight {
  return connection.server.node.rightOf(user?.principal ?? "", share.name ?? "");
}

/** Everything that was opened through it closes, whatever would outlive its connection too. */
export async function treeDisconnect(request: Request): Promise<Body> {
  const { session, tree } = request;
  session.trees.delete(tree.id);
  await closeAll(
    request,
    [...session.opens].filter((open) => open.tree === tree),
  );
  return emptyBody.write({});
}
