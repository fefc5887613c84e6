import { randomBytes } from "node:crypto";
import { type AskedCluster, askAny, askInTurn, pages } from "../admin/ask.js";
import { dependentsOf } from "../admin/shares.js";
import { checkPassword, newToken, nodeWithUserInFile } from "../admin/users.js";
import { gidOf, idsOf, listedIds, membersOf } from "../auth/users/ids.js";
import { formatHash, hashPassword, ntHash, tokenDigest } from "../auth/users/passwords.js";
import { stillInFile } from "../auth/users/records.js";
import { checkName, plainName } from "../auth/users/users-file.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { type Draft, requireConfirmed } from "./confirmation.js";
import type { Plan, UserChange, UserChanged, UserView } from "./picture.js";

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

const ENDINGS = {
  remove: {
    button: "Remove",
    effect: "The user's sessions are closed, and the user's rights end. Files are kept.",
  },
  disable: {
    button: "Disable",
    effect: "The password and tokens are deleted, and the user's sessions are closed.",
  },
};

export async function userPlan(
  cluster: AskedCluster,
  action: keyof typeof ENDINGS,
  name: string,
): Promise<Draft<Plan>> {
  const [user] = (await askAny(cluster, "ListUsers", { id: name })).users;
  if (user === undefined) throw noSuchUser(name);
  const { button, effect } = ENDINGS[action];
  return {
    title: `${button} ${name}?`,
    facts: [["Afterwards", effect]],
    harms: await dependentsOf(cluster, name),
    button,
    done: `${name} is ${action}d.`,
    // A later user of the name has another SID.
    state: `${user.principal} ${user.sid}`,
  };
}

function noSuchUser(name: string): HoldfastError {
  return new HoldfastError(ErrorCode.INVALID_ARGUMENT, `the cluster has no user ${name}`, {
    next: "reload the page",
  });
}

/** Does what `holdfast users` does. The password is hashed here, so it reaches no other process. */
export async function changeUser(
  cluster: AskedCluster,
  { action, name, value, hash }: UserChange,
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
      const hashes = await hashesOf(value);
      requireConfirmed(hash, { state: "", harms: await dependentsOf(cluster, name) });
      return send({ action: "passwd", ...hashes });
    }
    case "passwd": {
      const hashes = await hashesOf(value);
      // The request would add a user who was removed meanwhile.
      if (await find()) return send(hashes);
      throw noSuchUser(name);
    }
    case "disable":
      requireConfirmed(hash, await userPlan(cluster, action, name));
      return send({});
    case "remove": {
      const node = await nodeWithUserInFile(cluster, name);
      if (node !== undefined) throw stillInFile(name, node);
      requireConfirmed(hash, await userPlan(cluster, action, name));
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
    case "set-ids": {
      const ids = idsOf(value);
      const harms = (await listUsers(cluster))
        .filter(
          (other) => ids !== null && other.ids?.uid === ids.uid && plainName(other.name) !== plainName(name),
        )
        .map((other) => `${other.name} has uid ${ids?.uid} too, so each of the two gets the other's files`);
      requireConfirmed(hash, { state: "", harms });
      return send({ ids });
    }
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
