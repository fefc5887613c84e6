import { randomBytes } from "node:crypto";
import { type AskedCluster, askAny, askInTurn, pages } from "../admin/ask.js";
import { checkPassword, newToken, nodeWithUserInFile } from "../admin/users.js";
import { gidOf, idsOf, listedIds, membersOf } from "../auth/users/ids.js";
import { formatHash, hashPassword, ntHash, tokenDigest } from "../auth/users/passwords.js";
import { stillInFile } from "../auth/users/records.js";
import { checkName } from "../auth/users/users-file.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { UserChange, UserChanged, UserView } from "./picture.js";

/** The users of the cluster, and those of the users file of the node that responds. */
export async function listUsers(cluster: AskedCluster): Promise<UserView[]> {
  const views: UserView[] = [];
  for await (const { users } of pages(cluster, "ListUsers", { stale: false }))
    for (const user of users) {
      const { name, principal, smb, password, tokens, groups, inCluster, inFile } = user;
      views.push({ name, principal, smb, password, tokens, groups, ...listedIds(user), inCluster, inFile });
    }
  return views;
}

/** Does what `holdfast users` does. The password is hashed here, so it reaches no other process. */
export async function changeUser(
  cluster: AskedCluster,
  { action, name, value }: UserChange,
  requestedBy: string,
): Promise<UserChanged> {
  checkName(name);
  const send = async (request: v1.IChangeUserRequest): Promise<UserChanged> => {
    await askInTurn(cluster, "ChangeUser", { action, name, ...request, requestedBy });
    return { token: "" };
  };
  const find = async () => (await askAny(cluster, "ListUsers", { id: name })).users[0];
  if ((action === "disable" || action === "remove") && (await find())?.principal === requestedBy)
    throw new HoldfastError(
      ErrorCode.PRECONDITION_FAILED,
      `you are signed in as ${name}, and would shut yourself out`,
      {
        next: `sign in as another operator, or run holdfast users ${action}`,
      },
    );
  switch (action) {
    case "add": {
      if (await find())
        throw new HoldfastError(ErrorCode.OBJECT_NAME_COLLISION, `user ${name} already exists`, {
          next: "choose another name, or set that user's password",
        });
      return send({ action: "passwd", ...(await hashesOf(value)) });
    }
    case "passwd": {
      const hashes = await hashesOf(value);
      // The request would add a user who was removed meanwhile.
      if (await find()) return send(hashes);
      throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `the cluster has no user ${name}`, {
        next: "reload the page",
      });
    }
    case "disable":
      return send({});
    case "remove": {
      const node = await nodeWithUserInFile(cluster, name);
      if (node !== undefined) throw stillInFile(name, node);
      return send({});
    }
    case "add-token": {
      const token = newToken();
      await send({ token: { label: value, digest: tokenDigest(token) } });
      return { token };
    }
    case "remove-token":
      return send({ token: { label: value } });
    case "add-group":
    case "remove-group":
      return send({ group: value });
    case "set-ids":
      return send({ ids: idsOf(value) });
    case "set-gid": {
      const gid = gidOf(value);
      for (const member of membersOf(name, await listUsers(cluster)))
        await send({ name: member, group: name, gid });
      return { token: "" };
    }
    default:
      throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `there is no action ${JSON.stringify(action)}`);
  }
}

async function hashesOf(password: string): Promise<v1.IChangeUserRequest> {
  checkPassword(password, "enter one");
  return {
    ntHash: ntHash(password),
    passwordHash: formatHash(await hashPassword(password, randomBytes(16))),
  };
}
