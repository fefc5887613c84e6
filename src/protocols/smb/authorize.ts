import { SMB_COMMANDS, type Who, whoMay } from "../../access/table.js";
import { Command } from "./header.js";
import type { Session } from "./session.js";
import type { Tree } from "./trees.js";

const NAMES = new Map<number, string>(Object.entries(Command).map(([name, number]) => [number, name]));

/** The row of a command in the authorization table. */
export function whoMaySend(command: number): Who {
  return whoMay(SMB_COMMANDS, NAMES.get(command) ?? "");
}

/** Whether the session's user may send the command on this tree, by the rights of this moment. */
export function maySend(session: Session, tree: Tree | null, command: number): boolean {
  const who = whoMaySend(command);
  if (who !== "reader" && who !== "writer") return who === "client";
  if (tree === null) return false;
  const { node } = session.connection.server;
  const right =
    tree.share === null ? "write" : node.rightOf(session.user?.principal ?? "", tree.share.name ?? "");
  if (right === "write" || (right === "read" && who === "reader")) return true;
  noteRefusal(session, tree.share?.name ?? "", command);
  return false;
}

/** For the audit log: what is refused before the file node is asked. */
export function noteRefusal({ connection, user }: Session, share: string, command: number): void {
  const { server, address } = connection;
  const action = NAMES.get(command)?.toLowerCase().replace("_", "-") ?? "";
  server.runtime.audit?.note({
    protocol: "smb",
    user: user?.principal ?? "",
    address,
    action,
    share,
    result: "refused",
  });
}
