import type { Exposure, Ingress } from "../../access/exposure.js";
import { SMB_COMMANDS, type Who, whoMay } from "../../access/table.js";
import { identityOfLogin } from "../../auth/mechanism.js";
import type { ShareRight } from "../../filenode/api.js";
import { auditedUser } from "../../runtime/audit.js";
import type { v1 } from "../../wire/index.js";
import type { Connection, Session, Tree } from "./model.js";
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
  noteRejection(session, tree.share?.name ?? "", command);
  return false;
}

/** The same by the share's `networks` and `encrypt`. A client whose network was taken off the list may still close. */
export function mayReach(session: Session, { share }: Tree, command: number, ingress: Ingress): boolean {
  if (share === null) return true;
  const exposure = exposureOf(session, share);
  if (exposure.rejection(ingress) === "") return true;
  if (whoMaySend(command) === "client" && (ingress.encrypted || !exposure.encrypt)) return true;
  noteRejection(session, share.name ?? "", command, ingress.address);
  return false;
}

export function exposureOf({ connection }: Session, share: v1.IShareRecord): Exposure {
  return connection.server.node.exposureOf(share.name ?? "");
}

/** How the session's requests can come on a connection: a client begins to encrypt when a tree connect tells it to. */
export function bestIngress({ encryption }: Session, { address }: Connection): Ingress {
  return { address, encrypted: encryption !== null };
}

/** For the audit log: a request that is denied before it reaches the file node. */
export function noteRejection(
  { connection, user }: Session,
  share: string,
  command: number,
  address = connection.address,
): void {
  const { server } = connection;
  const action = COMMAND_NAMES.get(command)?.toLowerCase().replace("_", "-") ?? "";
  server.runtime.audit?.note({
    protocol: "smb",
    ...auditedUser(user?.principal ?? "", user?.name),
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
