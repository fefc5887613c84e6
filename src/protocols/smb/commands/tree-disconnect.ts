import type { Body, Request } from "../request.js";
import { EmptyResponse } from "../wire/messages.js";
import { closeAll } from "./close.js";

/** SMB2_TREE_DISCONNECT (MS-SMB2 3.3.5.8). Closes every open of the tree connect, durable ones too. */
export async function treeDisconnect(request: Request): Promise<Body> {
  const { session, tree } = request;
  session.trees.delete(tree.id);
  await closeAll(
    request,
    [...session.opens].filter((open) => open.tree === tree),
  );
  return EmptyResponse.write({});
}
