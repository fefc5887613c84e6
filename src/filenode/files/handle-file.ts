import type { VfsFile, VfsStat } from "../../vfs/api.js";
import { type CallKind, ForwardingFile } from "../../vfs/forwarding.js";
import { ABSENT } from "../../vfs/names.js";
import { errnoOf } from "../../wire/errno.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { parentOf } from "../../wire/paths.js";
import type { OpenHandle } from "../sessions/sessions.js";

/** A file that has just been opened or created. */
export interface OpenedFile {
  readonly file: VfsFile;
  readonly stat: VfsStat;
}

/** Holds the descriptor with which a file is created, until there is a handle for it (`keepDescriptor`). */
export class CreatedFile {
  opened: OpenedFile | null = null;
  /** Set by the handle. Until then nothing uses the descriptor again. */
  listener: (() => void) | null = null;
  readonly onStale = () => this.listener?.();
}

/** The descriptor of a handle. A call that finds it stale is told to retry, and `onStale` sees to another one. */
export class HandleFile extends ForwardingFile {
  readonly statAtOpen: VfsStat;
  /** The file's name has been fsynced. A non-durable handle, this one or another, may have created it without that. */
  private isNamed: boolean;

  constructor(
    { file, stat }: OpenedFile,
    private readonly handle: OpenHandle,
    private readonly onStale: () => void,
  ) {
    super(file);
    this.statAtOpen = stat;
    this.isNamed = hasSyncedName(handle.record);
  }

  protected around<T>(_: CallKind, run: () => Promise<T>): Promise<T> {
    return run().catch((error: unknown) => this.failed(error, true));
  }

  /** The first fsync covers the name too. */
  override async sync(): Promise<void> {
    const { writeThrough, unsynced } = this.handle;
    const sync = () => this.inner.sync();
    try {
      await unsynced.cover(this.isNamed ? sync : () => Promise.all([this.syncName(), sync()]));
      this.isNamed = true;
    } catch (error) {
      // Its writes since the last fsync may be lost, which a repeat on a new descriptor would hide.
      this.failed(error, writeThrough && !unsynced.exist);
    }
  }

  private syncName(): Promise<void> {
    return this.handle.vfs.syncDirectory(parentOf(this.handle.path)).catch(unlessNeedless);
  }

  private failed(error: unknown, mayRepeat: boolean): never {
    if (!(error instanceof HoldfastError) || error.code !== ErrorCode.FILE_NOT_AVAILABLE) throw error;
    this.onStale();
    throw mayRepeat ? new HoldfastError(ErrorCode.SHARE_UNAVAILABLE, error.message, { cause: error }) : error;
  }
}

/** True when the create of this handle has fsynced the name of the file. */
function hasSyncedName({ kind, createAction }: v1.IHandleRecord): boolean {
  // A durable handle is not write-through on every share.
  const isSynced = kind === v1.HandleKind.PERSISTENT || kind === v1.HandleKind.RESILIENT;
  return isSynced && createAction === v1.CreateAction.CREATED;
}

/** No node creates a file in a directory that it cannot read. If the directory is gone, a rename has fsynced the new name. */
function unlessNeedless(error: unknown): void {
  if (errnoOf(error) !== "EACCES" && !ABSENT.has(HoldfastError.from(error).code)) throw error;
}
