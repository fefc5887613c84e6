import type { ShareChange } from "../../filenode/api.js";
import { limits } from "../../wire/limits.js";
import { DATA_AT, dataAnswer } from "./folders.js";
import { body, bytes, chained, gap, struct, u16, u32, utf16 } from "./layout.js";
import { nameOf } from "./names.js";
import type { Open } from "./opens.js";
import type { Body, Request } from "./request.js";
import { SmbError, Status } from "./errors.js";

const notifyRequest = body(32, { flags: u16(2), room: u32(4), file: bytes(8, 16), filter: u32(24) });
const entry = struct(12, { action: u32(4), nameLength: u32(8) });

const WHOLE_TREE = 1;
const MAY_LIST = 1;
const Action = { ADDED: 1, REMOVED: 2, MODIFIED: 3, OLD_NAME: 4, NEW_NAME: 5 } as const;
/** What a client wants to hear of. Whatever else has changed of a file is one kind here. */
const Filter = { FILE_NAMES: 1, FOLDER_NAMES: 2, REST: 0xffc } as const;

/** Waits until something changes in a folder; answers what. */
export async function changeNotify(request: Request): Promise<Body> {
  const { flags, room, file, filter } = notifyRequest.read(request.body);
  request.pays(room);
  const open = request.file(file);
  if (!open.directory || room > limits.pieceBytesMax) throw new SmbError(Status.INVALID_PARAMETER);
  // Changes tell names, as a listing does.
  if ((open.access & MAY_LIST) === 0) throw new SmbError(Status.ACCESS_DENIED);
  request.pending();
  // The first request of a folder says for all what is wanted, and how much is kept.
  open.watch ??= watchOf(request, open, { filter, room, deep: (flags & WHOLE_TREE) !== 0 });
  const heard = await open.watch.next(room, request);
  // The client misses the changes until it has reconnected.
  const isClosing = heard.status === Status.CANCELLED && !request.connection.isReading;
  const { status, data } = isClosing ? { ...heard, status: Status.NOTIFY_ENUM_DIR } : heard;
  if (status === Status.CANCELLED || status === Status.DELETE_PENDING) throw new SmbError(status);
  request.status = status;
  return [dataAnswer.write({ dataOffset: DATA_AT, dataLength: data.length }), data];
}

interface Wish {
  readonly filter: number;
  readonly room: number;
  readonly deep: boolean;
}

function watchOf(request: Request, open: Open, wish: Wish): Watch {
  const watch = new Watch(open.tree.share?.name ?? "", wish);
  watch.end = request.connection.server.node.onChange((change) => watch.hear(change));
  // Where the folder is now; if that is not known, its client hears of it in other ways.
  request.ask({ stat: { handle: open.handle } }).then(
    ({ stat }) => watch.isAt(stat?.info?.path ?? ""),
    () => {},
  );
  return watch;
}

interface Heard {
  readonly status: number;
  readonly data: Buffer;
}

interface Waiting {
  readonly room: number;
  readonly answer: (heard: Heard) => void;
}

const NOTHING = Buffer.alloc(0);
const EARLY_MAX = 1_000;

/** What has changed in a folder that a client has open, since it was told last. */
export class Watch {
  end: () => void = () => {};
  /** Null until it is known: what changes meanwhile waits. */
  private path: string | null = null;
  private readonly early: ShareChange[] = [];
  private readonly waiting: Waiting[] = [];
  private readonly entries: Buffer[] = [];
  private bytes = 0;
  /** More than anybody is told by name: the client is to look again. */
  private overflown = false;
  /** The folder is to be deleted, and only waits until no client has it open. */
  private goes = false;

  constructor(
    private readonly share: string,
    private readonly wish: Wish,
  ) {}

  /** Resolves with what the request is answered. */
  next(room: number, request: Request): Promise<Heard> {
    if (this.waiting.length >= limits.smbNotifiesMax) throw new SmbError(Status.INSUFFICIENT_RESOURCES);
    return new Promise((answer) => {
      const waiting = { room, answer };
      this.waiting.push(waiting);
      request.onCancel = () => {
        const at = this.waiting.indexOf(waiting);
        if (at >= 0) this.waiting.splice(at, 1);
        answer({ status: Status.CANCELLED, data: NOTHING });
      };
      if (request.cancelled) request.onCancel();
      this.tell();
    });
  }

  close(): void {
    this.end();
    for (const { answer } of this.waiting.splice(0)) answer({ status: Status.NOTIFY_CLEANUP, data: NOTHING });
  }

  isAt(path: string): void {
    this.path = path;
    for (const change of this.early.splice(0)) this.hear(change);
  }

  hear(change: ShareChange | null): void {
    if (change === null || this.early.length > EARLY_MAX) this.overflown = true;
    else if (this.path === null) this.early.push(change);
    else if (change.share === this.share) {
      const { action, path, target, directory } = change;
      if (action === "goes") this.goes ||= path === this.path;
      else if (action === "renamed") this.renamed(path, target, directory);
      else if (action === "added") this.add(Action.ADDED, path, directory);
      else if (action === "removed") this.add(Action.REMOVED, path, directory);
      else this.add(Action.MODIFIED, path, null);
    }
    this.tell();
  }

  private renamed(path: string, target: string, directory: boolean): void {
    const [from, to] = [this.nameIn(path), this.nameIn(target)];
    const stays = from !== null && to !== null;
    this.add(stays ? Action.OLD_NAME : Action.REMOVED, path, directory);
    this.add(stays ? Action.NEW_NAME : Action.ADDED, target, directory);
    // The folder itself, or one above it.
    if (this.path === path) this.path = target;
    else if (this.path?.startsWith(`${path}/`)) this.path = target + this.path.slice(path.length);
  }

  /** `directory`: null where it does not matter. */
  private add(action: number, path: string, directory: boolean | null): void {
    const kind = directory === null ? Filter.REST : directory ? Filter.FOLDER_NAMES : Filter.FILE_NAMES;
    const name = this.nameIn(path);
    if (name === null || (this.wish.filter & kind) === 0 || this.overflown) return;
    const text = utf16(nameOf(name));
    const made = Buffer.concat([entry.write({ action, nameLength: text.length }), text]);
    // A file that is written again and again has changed once.
    if (action === Action.MODIFIED && this.entries.at(-1)?.equals(made)) return;
    this.entries.push(made);
    this.bytes += made.length + gap(made.length);
    if (this.bytes > Math.min(this.wish.room, limits.smbNotifyBytesMax)) this.overflown = true;
  }

  /** What the folder calls it; null: it is not in it. */
  private nameIn(path: string): string | null {
    if (this.path === null || path === "") return null;
    const above = this.path === "" ? "" : `${this.path}/`;
    if (!path.startsWith(above)) return null;
    const name = path.slice(above.length);
    return name === "" || (!this.wish.deep && name.includes("/")) ? null : name;
  }

  /** One answer takes all that there is. */
  private tell(): void {
    if (this.goes)
      for (const { answer } of this.waiting.splice(0))
        answer({ status: Status.DELETE_PENDING, data: NOTHING });
    if (this.entries.length === 0 && !this.overflown) return;
    const first = this.waiting.shift();
    if (first === undefined) return;
    const data = this.overflown ? NOTHING : chained(this.entries);
    this.entries.length = 0;
    this.bytes = 0;
    this.overflown = false;
    const fits = data.length > 0 && data.length <= first.room;
    first.answer(fits ? { status: Status.SUCCESS, data } : { status: Status.NOTIFY_ENUM_DIR, data: NOTHING });
  }
}
