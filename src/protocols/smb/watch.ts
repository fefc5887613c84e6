import type { AclMode, ChangeScope, ShareChange } from "../../filenode/api.js";
import { limits } from "../../wire/limits.js";
import type { Cancellation } from "../caller.js";
import { wirePath } from "./names.js";
import { SmbError } from "./wire/errors.js";
import {
  FILE_ACTION_ADDED,
  FILE_ACTION_MODIFIED,
  FILE_ACTION_REMOVED,
  FILE_ACTION_RENAMED_NEW_NAME,
  FILE_ACTION_RENAMED_OLD_NAME,
  FILE_NOTIFY_INFORMATION,
} from "./wire/fscc.js";
import { chained, gap, utf16 } from "./wire/layout.js";
import { FILE_NOTIFY_CHANGE_DIR_NAME, FILE_NOTIFY_CHANGE_FILE_NAME } from "./wire/messages.js";
import {
  STATUS_CANCELLED,
  STATUS_DELETE_PENDING,
  STATUS_INSUFFICIENT_RESOURCES,
  STATUS_NOTIFY_CLEANUP,
  STATUS_NOTIFY_ENUM_DIR,
  STATUS_SUCCESS,
} from "./wire/status.js";

/** The other bits of CompletionFilter. The file node does not deliver these changes apart. */
const MODIFICATIONS = 0xffc;

export interface WatchOptions {
  readonly filter: number;
  readonly bufferBytes: number;
  readonly watchTree: boolean;
  readonly aclMode: AclMode;
}

interface WatchResult {
  readonly status: number;
  readonly data: Buffer;
}

interface Waiting {
  readonly maxOutput: number;
  readonly resolve: (result: WatchResult) => void;
}

const NOTHING = Buffer.alloc(0);
const EARLY_MAX = 1_000;

/** The changes in an open directory that no CHANGE_NOTIFY response has reported yet. */
export class Watch {
  unsubscribe: () => void = () => {};
  /** Null until it is known; changes wait in `early` meanwhile. */
  private path: string | null = null;
  private readonly early: ShareChange[] = [];
  private readonly waiting: Waiting[] = [];
  private readonly entries: Buffer[] = [];
  private bytes = 0;
  /** The client gets STATUS_NOTIFY_ENUM_DIR. */
  private hasOverflowed = false;
  private isDeletePending = false;

  constructor(
    private readonly share: string,
    private readonly options: WatchOptions,
  ) {}

  /** Resolves with the result of one request. */
  next(maxOutput: number, request: Cancellation): Promise<WatchResult> {
    if (this.waiting.length >= limits.smbNotifiesMax) throw new SmbError(STATUS_INSUFFICIENT_RESOURCES);
    return new Promise((resolve) => {
      const waiting = { maxOutput, resolve };
      this.waiting.push(waiting);
      request.onCancel = () => {
        const at = this.waiting.indexOf(waiting);
        if (at >= 0) this.waiting.splice(at, 1);
        resolve({ status: STATUS_CANCELLED, data: NOTHING });
      };
      if (request.cancelled) request.onCancel();
      this.deliver();
    });
  }

  close(): void {
    this.unsubscribe();
    for (const { resolve } of this.waiting.splice(0))
      resolve({ status: STATUS_NOTIFY_CLEANUP, data: NOTHING });
  }

  setPath(path: string): void {
    this.path = path;
    for (const change of this.early.splice(0)) this.onChange(change);
  }

  scope(): ChangeScope | null {
    return this.path === null ? null : { share: this.share, path: this.path, tree: this.options.watchTree };
  }

  onChange(change: ShareChange | null): void {
    if (change === null || this.early.length > EARLY_MAX) this.hasOverflowed = true;
    else if (this.path === null) this.early.push(change);
    else if (change.share === this.share) {
      const { action, path, target, directory } = change;
      if (action === "goes") this.isDeletePending ||= path === this.path;
      else if (action === "renamed") this.renamed(path, target, directory);
      else if (action === "added") this.add(FILE_ACTION_ADDED, path, directory);
      else if (action === "removed") this.add(FILE_ACTION_REMOVED, path, directory);
      else this.add(FILE_ACTION_MODIFIED, path, null);
    }
    this.deliver();
  }

  private renamed(path: string, target: string, directory: boolean): void {
    const [from, to] = [this.nameIn(path), this.nameIn(target)];
    const stays = from !== null && to !== null;
    this.add(stays ? FILE_ACTION_RENAMED_OLD_NAME : FILE_ACTION_REMOVED, path, directory);
    this.add(stays ? FILE_ACTION_RENAMED_NEW_NAME : FILE_ACTION_ADDED, target, directory);
    // Windows reports a renamed file as modified too, so a watch for attributes alone learns of it.
    if (!directory && (this.options.filter & FILE_NOTIFY_CHANGE_FILE_NAME) === 0)
      this.add(FILE_ACTION_MODIFIED, target, null);
    // The directory itself, or one above it.
    if (this.path === path) this.path = target;
    else if (this.path?.startsWith(`${path}/`)) this.path = target + this.path.slice(path.length);
  }

  /** `directory`: null where it does not matter. */
  private add(action: number, path: string, directory: boolean | null): void {
    const kind =
      directory === null
        ? MODIFICATIONS
        : directory
          ? FILE_NOTIFY_CHANGE_DIR_NAME
          : FILE_NOTIFY_CHANGE_FILE_NAME;
    const name = this.nameIn(path);
    if (name === null || (this.options.filter & kind) === 0 || this.hasOverflowed) return;
    // The handle proves only the right to list this directory. The client is sent to list again, which shows what it may see.
    const { aclMode } = this.options;
    this.hasOverflowed = aclMode === "access-based" || (aclMode !== "off" && name.includes("/"));
    if (this.hasOverflowed) return;
    const text = utf16(wirePath(name));
    const made = Buffer.concat([
      FILE_NOTIFY_INFORMATION.write({ Action: action, FileNameLength: text.length }),
      text,
    ]);
    // Consecutive writes of a file are one change.
    if (action === FILE_ACTION_MODIFIED && this.entries.at(-1)?.equals(made)) return;
    this.entries.push(made);
    this.bytes += made.length + gap(made.length);
    if (this.bytes > Math.min(this.options.bufferBytes, limits.smbNotifyBytesMax)) this.hasOverflowed = true;
  }

  /** The path relative to the directory; null: it is not watched. */
  private nameIn(path: string): string | null {
    if (this.path === null || path === "") return null;
    const above = this.path === "" ? "" : `${this.path}/`;
    if (!path.startsWith(above)) return null;
    const name = path.slice(above.length);
    return name === "" || (!this.options.watchTree && name.includes("/")) ? null : name;
  }

  /** One response reports all changes so far. */
  private deliver(): void {
    if (this.isDeletePending)
      for (const { resolve } of this.waiting.splice(0))
        resolve({ status: STATUS_DELETE_PENDING, data: NOTHING });
    if (this.entries.length === 0 && !this.hasOverflowed) return;
    const first = this.waiting.shift();
    if (first === undefined) return;
    const data = this.hasOverflowed ? NOTHING : chained(this.entries);
    this.entries.length = 0;
    this.bytes = 0;
    this.hasOverflowed = false;
    const fits = data.length > 0 && data.length <= first.maxOutput;
    first.resolve(
      fits ? { status: STATUS_SUCCESS, data } : { status: STATUS_NOTIFY_ENUM_DIR, data: NOTHING },
    );
  }
}
