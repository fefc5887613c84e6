import { HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { access } from "../../wire/access.js";
import type { NodeCore } from "../core.js";
import { perform } from "../effects/runs.js";
import { outcomeClassOf } from "../effects/outcome.js";
import type { OwnedSession } from "./sessions.js";

const AT_ONCE = 4;

/**
 * The fence that needs no external device (option "copy-on-takeover"): each file that the former owner had
 * open for writing is replaced by a copy, unless another session has it open too. Throws while a copy may
 * still be pending: the session stays closed until then, since a late copy would undo later writes. Skipped
 * if the former owner is up: it released the session itself, after draining it.
 */
export async function fenceTakenOver(core: NodeCore, session: OwnedSession): Promise<void> {
  if (core.options.fence !== "copy-on-takeover") return;
  if (!session.record.takenOver && !(await formerOwnerIsDown(core, session))) return;
  const response = await core.options.coordinator.query({ sessionId: session.id });
  if (response.error) throw HoldfastError.fromDetail(response.error);
  const files = new Map<string, v1.IHandleRecord>();
  for (const handle of response.handles ?? [])
    if (isWriter(handle)) files.set(`${handle.share}\0${handle.fileId}`, handle);
  const wanted = [...files.values()];
  for (let i = 0; i < wanted.length; i += AT_ONCE)
    await allOf(wanted.slice(i, i + AT_ONCE).map((handle) => fenceFile(core, session, handle)));
}

/** Waits for all of them and throws the first failure: none may still run during the next attempt. */
async function allOf(tasks: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(tasks)) if (result.status === "rejected") throw result.reason;
}

async function formerOwnerIsDown(core: NodeCore, session: OwnedSession): Promise<boolean> {
  const former = session.record.previousOwner ?? "";
  if (former === "" || former === core.node) return false;
  const response = await core.options.coordinator.query({ nodes: {} });
  const node = (response.nodes ?? []).find((record) => record.name === former);
  return node?.status !== v1.NodeStatus.NODE_UP;
}

function isWriter(handle: v1.IHandleRecord): boolean {
  const writes = ((handle.grantedAccess ?? 0) & (access.writeData | access.appendData)) !== 0;
  return (
    writes &&
    !handle.putsOnly &&
    !handle.directory &&
    handle.state === v1.HandleState.HANDLE_OPEN &&
    !!handle.fileId
  );
}

async function fenceFile(core: NodeCore, session: OwnedSession, handle: v1.IHandleRecord): Promise<void> {
  const share = handle.share ?? "";
  const path = handle.path ?? "";
  const log = (reason: string) =>
    core.options.runtime.log.warn({ share, path, reason }, "a file is not fenced against its former owner");
  if (!core.options.shares.has(share)) return log("the share is not served here");
  try {
    const seenRevision = core.revision;
    const stat = await core.vfs(share).stat(path);
    if (stat === null || stat.fileId !== handle.fileId) return log("another file has this name");
    // A copy would break the file's hard links.
    if (stat.linkCount > 1) return log("it has several names");
    const result = await core.execute({
      beginEffect: {
        fence: session.fence(),
        effect: {
          kind: v1.EffectKind.EFFECT_FENCE,
          share,
          path,
          fileId: stat.fileId,
          sizeBefore: stat.size,
          begunRevision: seenRevision,
        },
      },
    });
    const effect = result.effect?.effect;
    if (result.effect?.status !== v1.EffectResult.Status.PERFORM || !effect)
      return log("another file system operation is in flight");
    await perform(core, effect, session);
  } catch (thrown) {
    if (outcomeClassOf(thrown) !== "recorded") throw thrown;
    const error = HoldfastError.from(thrown);
    // Without the fence the lease and its margin are what holds; the session must not stay closed for it.
    log(`${error.codeName}: ${error.message}`);
  }
}
