import { randomBytes } from "node:crypto";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { type AskedCluster, askAllNodes, askOne } from "./ask.js";

/** A node that is down does not delay the result for longer. */
const STATUS_MS = 2_000;
const PASSWORD_LENGTH_MAX = 128;

/** Returns a new password if it is acceptable. `next`: the advice for an empty one. */
export function checkPassword(password: string, next: string): string {
  if (password === "") throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "the password is empty", { next });
  if (password.length <= PASSWORD_LENGTH_MAX) return password;
  throw new HoldfastError(
    ErrorCode.INVALID_ARGUMENT,
    `the password has more than ${PASSWORD_LENGTH_MAX} characters`,
    { next: "choose a shorter one" },
  );
}

/** A new WebDAV token. */
export function newToken(): string {
  return `hf_${randomBytes(24).toString("base64url")}`;
}

/** The first node whose users file has this user. Each node knows only its own file. */
export async function nodeWithUserInFile(cluster: AskedCluster, user: string): Promise<string | undefined> {
  const responses = await askAllNodes(cluster, async (address) => {
    const { name } = await askOne(address, "GetStatus", {}, Math.min(cluster.timeoutMs, STATUS_MS));
    const { users } = await askOne(
      address,
      "ListUsers",
      { id: user, stale: true },
      cluster.timeoutMs,
      cluster.metadata,
    );
    return { name, inFile: users.some(({ inFile }) => inFile) };
  });
  return responses.find((response) => "value" in response && response.value.inFile)?.name;
}
