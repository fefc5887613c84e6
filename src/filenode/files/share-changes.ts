import { access } from "../../wire/access.js";
import { v1 } from "../../wire/index.js";
import type { ChangeScope, ShareChange } from "../api.js";
import type { DeferredCommands } from "../commit/queue.js";
import { EFFECTS_DIRECTORY } from "../../vfs/paths.js";
import { fileOfStream, isRemoved } from "../../wire/paths.js";
import { ChangeListeners } from "./change-listeners.js";

/** What the effects that change a directory do to the name in it. */
const ACTIONS = new Map<v1.EffectKind, ShareChange["action"]>([
  [v1.EffectKind.EFFECT_CREATE, "added"],
  [v1.EffectKind.EFFECT_MKDIR, "added"],
  [v1.EffectKind.EFFECT_LINK, "added"],
  [v1.EffectKind.EFFECT_SYMLINK, "added"],
  [v1.EffectKind.EFFECT_MKNOD, "added"],
  [v1.EffectKind.EFFECT_DELETE, "removed"],
  [v1.EffectKind.EFFECT_RENAME, "renamed"],
  [v1.EffectKind.EFFECT_OVERWRITE, "modified"],
  [v1.EffectKind.EFFECT_SUPERSEDE, "modified"],
  [v1.EffectKind.EFFECT_TRUNCATE, "modified"],
  [v1.EffectKind.EFFECT_APPEND, "modified"],
  [v1.EffectKind.EFFECT_SET_ATTRIBUTES, "modified"],
]);

interface Listener {
  readonly report: (change: ShareChange | null) => void;
  readonly scope: () => ChangeScope | null;
  /** The changes that were made before it began to listen, and are not committed yet. */
  readonly earlier: string[];
}

/**
 * Reports changes in the shares, through any protocol and node. Nothing is stored: each listener is notified
 * once.
 */
export class ShareChanges {
  private readonly listeners = new ChangeListeners<Listener>();

  constructor(private readonly deferred: DeferredCommands) {}

  listen(report: Listener["report"], scope: Listener["scope"] = () => null): () => void {
    const earlier = this.deferred
      .commandsOf()
      .flatMap(({ useDelegation: use }) => [
        ...(use?.created ? [keyOf("added", use)] : []),
        ...(use?.modified ? [keyOf("modified", use)] : []),
      ]);
    // They are sent now, so that they take in no later change.
    if (earlier.length > 0) void this.deferred.committed().then(() => earlier.splice(0));
    const listener = { report, scope, earlier };
    this.listeners.set(listener, scope());
    return () => this.listeners.delete(listener);
  }

  /**
   * An effect has ended, here or at another node. Failed ones are reported too: listeners check the storage.
   */
  ended({ kind, share, path, targetPath, fileId, directory }: v1.IEffectRecord): void {
    if (this.listeners.size === 0) return;
    if (kind === v1.EffectKind.EFFECT_HOLD) return this.lost();
    const isPut = kind === v1.EffectKind.EFFECT_PUT;
    const action = isPut ? (fileId ? "modified" : "added") : ACTIONS.get(kind ?? 0);
    if (action === undefined) return;
    // A directory that is removed with all that is in it takes a hidden name.
    const hidden = action === "renamed" && targetPath?.startsWith(`${EFFECTS_DIRECTORY}/`);
    const linked = kind === v1.EffectKind.EFFECT_LINK;
    const change = {
      action: hidden ? "removed" : action,
      share: share ?? "",
      path: (linked ? targetPath : path) ?? "",
      target: targetPath ?? "",
      directory: directory || kind === v1.EffectKind.EFFECT_MKDIR,
    };
    this.tell(change, keyOf(action, { path: change.path, fileId: fileId ?? "" }));
  }

  /** A file was written to. */
  written({ share, path }: v1.IHandleRecord): void {
    this.tell({ action: "modified", share: share ?? "", path: path ?? "", target: "", directory: false });
  }

  goes({ share, path }: v1.IHandleRecord): void {
    this.tell({ action: "goes", share: share ?? "", path: path ?? "", target: "", directory: true });
  }

  /** Another node's client has closed a file: all that is known here is whether it might write. */
  closedElsewhere(handle: v1.IHandleRecord): void {
    const writes = ((handle.grantedAccess ?? 0) & (access.writeData | access.appendData)) !== 0;
    if (writes && !handle.directory && !handle.putsOnly && !handle.replayEligible) this.written(handle);
  }

  /** Something may have been missed. */
  lost(): void {
    this.tell(null);
  }

  private tell(told: ShareChange | null, key = ""): void {
    if (this.listeners.size === 0 || isRemoved(told?.path ?? "")) return;
    // Whatever happens to a stream modifies its file.
    const file = fileOfStream(told?.path ?? "");
    const change =
      told && file !== null ? { ...told, action: "modified" as const, path: file, target: "" } : told;
    for (const listener of this.listeners.of(change)) {
      const { report, scope, earlier } = listener;
      const at = earlier.indexOf(key);
      if (at < 0) report(change);
      else earlier.splice(at, 1);
      if (this.listeners.has(listener)) this.listeners.set(listener, scope());
    }
  }
}

function keyOf(action: ShareChange["action"], { fileId, path }: v1.IUseDelegation): string {
  return `${action}\0${fileId}\0${path}`;
}
