import { SMB_COMMANDS, type Who, whoMay } from "../../access/table.js";
import { identityOfLogin } from "../../auth/mechanism.js";
import type { ShareRight } from "../../filenode/api.js";
import type { v1 } from "../../wire/index.js";
import type { Session, Tree } from "./model.js";
import { COMMAND_NAMES } from "./wire/header.js";

/** The row of a command in the authorization table. */
export function whoMaySend(command: number): Who {
  return whoMay(SMB_COMMANDS, COMMAND_NAMES.get(command) ?? "");
}

/** Whether the session's user may send the command on this tree, by the current permissions. */
export function maySend(session: Session, tree: Tree | null, command: number): boolean {
  const who = whoMaySend(command);
  if (who !== "reader" && who !== "writer") return who === "client";
  if (tree === null) return false;
  const right = tree.share === null ? "write" : rightOf(session, tree.share);
  if (right === "write" || (right === "read" && who === "reader")) return true;
  noteRefusal(session, tree.share?.name ?? "", command);
  return false;
}

/** For the audit log: a request that is denied before it reaches the file node. */
export function noteRefusal({ connection, user }: Session, share: string, command: number): void {
  const { server, address } = connection;
  const action = COMMAND_NAMES.get(command)?.toLowerCase().replace("_", "-") ?? "";
  server.runtime.audit?.note({
    protocol: "smb",
    user: user?.principal ?? "",
    address,
    action,
    share,
    result: "refused",
  });
}

/** What the session's user may do with a share. */
export function rightOf({ connection, user }: Session, share: v1.IShareRecord): ShareRight {
  const { node } = connection.server;
  return user === null ? "none" : node.rightOf(identityOfLogin(user) ?? user.principal, share.name ?? "");
}
