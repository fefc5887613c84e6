/** AUTH_SYS carries at most 16 groups, so the node adds those that it knows of a user whose list is full. */
import type { Credentials } from "../../modes/rules.js";
import { sleep } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Export } from "./exports.js";
import type { NfsParts } from "./model.js";
import { AUTH_SYS_GIDS_MAX } from "./wire/rpc.js";
import { NfsError } from "./wire/status.js";

const POLL_MS = 20;

export function mayLackGroups({ authSys }: Export, { gids }: Credentials): boolean {
  return gids.length === AUTH_SYS_GIDS_MAX && authSys !== undefined && authSys.squash !== "all";
}

/**
 * During a lookup a new request gets NFS4ERR_DELAY, which frees its slot for the client's other users. One that may have run before
 * waits instead: the client would send it again as a new one, and it would run twice.
 */
export async function withAllGroups(
  { node, runtime }: Pick<NfsParts, "node" | "runtime">,
  claimed: Credentials,
  isNew: boolean,
): Promise<Credentials> {
  for (;;) {
    try {
      return { ...claimed, gids: [...claimed.gids, ...(node.accounts.idsOf?.(claimed.uid)?.gids ?? [])] };
    } catch (error) {
      if (HoldfastError.from(error).code !== ErrorCode.NOT_READY) throw error;
      if (isNew) throw new NfsError("DELAY");
    }
    await sleep(runtime.scheduler, POLL_MS);
  }
}
