import type { Runtime } from "../../runtime/api.js";
import type { Vfs } from "../api.js";
import type { ThreadBudget } from "../thread-budget.js";
import type { FileIdRegister } from "./file-ids.js";
import type { MountGroups } from "./mount-group.js";
import type { Mount } from "./mounts.js";
import type { FilePermissions } from "./open-root.js";
import type { ShareOwnership } from "./share-ownership.js";
import type { ShareRoot } from "../share-gate.js";

/** A directory that was opened. */
export interface OpenedShare extends Vfs {
  place(): Promise<{ readonly directory: string; readonly mountId: string }>;
  close(): Promise<void>;
}

/** The dependencies of a share monitor. */
export interface ShareMonitorEnv {
  readonly node: string;
  readonly share: string;
  readonly path: string;
  /** That of an earlier monitor of this share and path, through which handles may still be open. */
  readonly root?: ShareRoot;
  /** The share is in the configuration file. */
  readonly isInFile?: boolean;
  readonly runtime: Runtime;
  /** Opens what is at the path now. */
  open(): Promise<OpenedShare>;
  /** The mount with this number; null where it is not known. */
  mount(id: string): Promise<Mount | null>;
  /** The nodes of the cluster that may have the share, too. */
  nodes(): readonly string[];
  /** Those of the nodes that serve it at present. */
  serving(): readonly string[];
  readonly ownership: Pick<ShareOwnership, "check" | "known" | "accepted">;
  readonly fileIds: FileIdRegister;
  /** The threads of all shares of the node. */
  readonly budget: ThreadBudget;
  readonly groups: MountGroups;
  /** The operator accepts that several nodes serve a mount that is not coherent. */
  readonly acceptIncoherent: boolean;
  readonly filePermissions?: FilePermissions | undefined;
  /**
   * Why what the directory holds forbids serving it; empty if nothing does. Asked each time a directory is
   * opened for use.
   */
  contentRejection?(): Promise<string>;
  /** Why the files may have lost their protection, as after a restore; empty if they have not. Asked at each check. */
  protectionDoubt?(): Promise<string>;
  /** Gives the tree the mark of its protection, if it has any. Null: that is not due yet. */
  markTree?(): Promise<void> | null;
  /** Brings what the tree stores about itself up to date, once for each directory in use. False: ask again at the next probe. */
  updateTree?(vfs: Vfs, isStopped: () => boolean): Promise<boolean>;
}

/** The other nodes that serve the share at present, by name. */
export function othersServing(env: Pick<ShareMonitorEnv, "node" | "serving">): string[] {
  return env
    .serving()
    .filter((name) => name !== env.node)
    .sort();
}
