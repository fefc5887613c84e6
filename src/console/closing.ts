/** The close of a file or a lock, as `holdfast handles close` does it. */
import { type AskedCluster, askAny, askInTurn } from "../admin/ask.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { count, duration, hex } from "../wire/format.js";
import { clientOf } from "../wire/handle-user.js";
import type { Draft } from "./confirmation.js";
import { isLockClaim } from "./open-files.js";
import type { Change, Plan } from "./picture.js";

/** Begins the state of a plan that does not wait for a lock's holder. */
const NOW = "now ";

export async function closePlan(cluster: AskedCluster, target: string, now: boolean): Promise<Draft<Plan>> {
  const { handles, sessions } = await askAny(cluster, "ListHandles", { id: target });
  const [handle] = handles;
  if (handle === undefined)
    throw new HoldfastError(ErrorCode.UNKNOWN_HANDLE, "the file is already closed", {
      next: "close this dialog",
    });
  const session = sessions.find(({ id }) => id === handle.sessionId);
  const [client, path, locks] = [
    clientOf(handle, session),
    `${handle.share}:/${handle.path}`,
    handle.locks.length,
  ];
  const state = `${hex(handle.id)} ${handle.path} ${locks}`;
  // The holder of a file's lock cannot be revoked.
  if (isLockClaim(handle) ? now : handle.locksOnly && locks > 0)
    return {
      title: `Close this lock of ${client} now?`,
      facts: [
        ["Lock", path],
        ["Afterwards", "the next waiter has the lock at once"],
      ],
      harms: ["a holder that still runs goes on with its work until it learns of this, beside the next one"],
      needsReason: true,
      button: "Close the lock now",
      done: "The lock is closed.",
      state: NOW + state,
    };
  if (isLockClaim(handle))
    return {
      title: `Close this lock of ${client}?`,
      facts: [
        ["Lock", path],
        ["Passes on", `at the holder's release, or after its timeout of ${duration(handle.timeoutMs)}`],
      ],
      harms: [`the renewals of ${client} end, so it loses the lock even in the middle of its work`],
      button: "Close the lock",
      done: `The renewals of ${client} have ended.`,
      state,
    };
  return {
    title: `Close this file of ${client}?`,
    facts: [
      ["File", path],
      ["Node", session?.owner ?? ""],
      ["Releases", locks === 0 ? "no locks" : count(locks, "lock")],
      ["The client", "gets an error at its next call, and may lose unsaved data"],
    ],
    button: "Close the file",
    done: "The file is closed.",
    state,
  };
}

/** `state`: of the plan that was confirmed. Resolves with what the audit log is to name. */
export async function close(
  cluster: AskedCluster,
  { target, reason, state }: Change & { readonly state: string },
  requestedBy: string,
): Promise<Record<string, string>> {
  const now = state.startsWith(NOW);
  const request = { handleId: Buffer.from(target, "hex"), now, reason, requestedBy };
  const { error, handle } = await askInTurn(cluster, "CloseHandle", request);
  if (error) throw HoldfastError.fromDetail(error);
  return {
    ...(handle && { file: `${handle.share}:/${handle.path}`, of: handle.principal }),
    ...(now && { now: "true" }),
  };
}
