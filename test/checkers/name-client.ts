/** A client that makes random calls on a few names which others use too, and records them for `file-system-model.ts`. */
import { stateOf } from "../../src/client/handle.js";
import { Access, type Handle, HoldfastError, type Session, v1 } from "../../src/client/index.js";
import { engineOf } from "../../src/client/session.js";
import type { Prng } from "../../src/testing/sim/prng.js";
import type { Disposition, FileCall, FileOperation, FileResult } from "./file-system-model.js";

/** In the share "demo". The paths of a history are relative to it. */
export const NAMES_DIRECTORY = "names";
/** The first are used most, and the last exist only while their parents are directories. */
const PATHS = ["a", "a", "a", "b", "b", "b", "c", "a/x", "b/x"];
const DISPOSITIONS: readonly Disposition[] = [
  "create",
  "create",
  "open",
  "open-if",
  "open-if",
  "overwrite-if",
];
/** Without the sharing of deletion no file is ever delete pending, which the model does not know. */
const SHARE_MODE = { read: true, write: true, delete: false };
/** Beyond all content, so that it stops no append. */
const LOCKED = { offset: 1_000_000, length: 1 };
const CONTENT_BYTES_MAX = 4_096;

type Value = FileResult["value"];

/** The calls of all clients. */
export class NameHistory {
  private readonly recorded = new Set<FileOperation>();
  private serial = 0;

  constructor(private readonly nowUs: () => number) {}

  get operations(): FileOperation[] {
    return [...this.recorded];
  }

  /** Names a new file or handle, or serves as data. */
  newId(): string {
    return `${++this.serial};`;
  }

  /** Makes the call. True if it has succeeded. */
  async record(client: number, input: FileCall, call: () => Promise<Value | void>): Promise<boolean> {
    const unknown = { client, input, callUs: this.nowUs(), returnUs: Infinity, output: null };
    this.recorded.add(unknown);
    const output = await call().then((value): FileResult => (value === undefined ? {} : { value }), resultOf);
    if (output === null) return false;
    this.recorded.delete(unknown);
    if (output === "not done") return false;
    this.recorded.add({ ...unknown, returnUs: this.nowUs(), output });
    return output.error === undefined;
  }
}

/** Null: the outcome is unknown. */
function resultOf(thrown: unknown): FileResult | "not done" | null {
  if (!(thrown instanceof HoldfastError)) throw thrown;
  if (thrown.codeName === "OUTCOME_UNKNOWN") return null;
  const isGivenUp = thrown.extras.cause || ["CANCELLED", "DEADLINE_EXCEEDED"].includes(thrown.codeName);
  return isGivenUp ? "not done" : { error: thrown.codeName };
}

function at(path: string): { share: string; path: string } {
  return { share: "demo", path: `${NAMES_DIRECTORY}/${path}` };
}

/** An open file of either kind of session. */
interface OpenFile {
  readonly id: string;
  readonly handle: v1.IHandleId;
  /** The library's. A POSIX session has none, since its handles are never reconnected. */
  readonly library: Handle | null;
}

export class NameClient {
  constructor(
    private readonly number: number,
    public session: Session,
    private readonly posix: boolean,
    private readonly history: NameHistory,
    private readonly prng: Prng,
  ) {}

  /** Steps of one call each, which leave no handle. */
  readonly byPath: Record<string, () => Promise<unknown>> = {
    mkdir: () => this.make("directory", (place) => ({ makeDirectory: place })),
    remove: () => this.remove("file"),
    rmdir: () => this.remove(this.posix || this.prng.chance(0.5) ? "directory" : "tree"),
    rename: () => {
      const [path, to] = this.twoPaths();
      const replace = this.prng.chance(0.7);
      const rename = { ...at(path), targetPath: at(to).path, replace };
      return this.change({ op: "rename", path, to, replace, posix: this.posix }, { rename });
    },
    put: () => this.put(),
    stat: () => this.stat(),
    other: () => (this.posix ? this.posixByPath() : this.remove("file")),
  };

  readonly byHandle: Record<string, () => Promise<unknown>> = {
    append: () => this.withFile(this.prng.pick(PATHS), (file) => this.changeContent(file)),
    lock: () => this.withFile(this.prng.pick(PATHS), (file) => this.lock(file)),
    link: () => this.newName(),
  };

  step(): Promise<unknown> {
    return this.prng.pick(Object.values(this.prng.chance(0.65) ? this.byPath : this.byHandle))();
  }

  /** Needs storage that can punch holes. */
  writeOwnFile(): Promise<void> {
    return this.withFile(`own-${this.number}`, (file) => this.write(file), "open-if");
  }

  private twoPaths(): [string, string] {
    const path = this.prng.pick(PATHS);
    return [path, this.prng.pick(PATHS.filter((other) => other !== path))];
  }

  private record(call: FileCall, make: () => Promise<Value | void>): Promise<boolean> {
    return this.history.record(this.number, call, make);
  }

  private send(
    body: v1.IFileRequest,
    mutating: boolean,
    file?: OpenFile,
    more = {},
  ): Promise<v1.IFileResponse> {
    const handle = file?.library && stateOf(file.library);
    const spec = { body, mutating, ...more };
    return handle ? handle.home.call({ ...spec, handle }) : engineOf(this.session).call(spec);
  }

  private change(call: FileCall, body: v1.IFileRequest, file?: OpenFile): Promise<boolean> {
    return this.record(call, async () => void (await this.send(body, true, file)));
  }

  private make(kind: "directory" | "special", body: (place: ReturnType<typeof at>) => v1.IFileRequest) {
    const path = this.prng.pick(PATHS);
    return this.change({ op: "make", path, id: this.history.newId(), kind }, body(at(path)));
  }

  private remove(what: "file" | "directory" | "tree"): Promise<boolean> {
    const path = this.prng.pick(PATHS);
    const remove = { ...at(path), directory: what !== "file", tree: what === "tree" };
    return this.change({ op: "remove", path, what }, { remove });
  }

  private posixByPath(): Promise<boolean> {
    const [path, to] = this.twoPaths();
    const size = this.prng.below(6);
    return this.prng.pick([
      () => this.make("special", (place) => ({ symlink: { ...place, target: "nowhere" } })),
      () => this.make("special", (mknod) => ({ mknod })),
      () => this.change({ op: "link", path, to }, { link: { ...at(path), targetPath: at(to).path } }),
      () => this.change({ op: "resize", path, size }, { setAttributes: { ...at(path), size } }),
      () => this.remove("file"),
    ])();
  }

  private put(): Promise<boolean> {
    const [path, id] = [this.prng.pick(PATHS), this.history.newId()];
    const data = Buffer.from(id);
    const staged = this.prng.chance(0.5) ? this.prng.bytes(16) : null;
    return this.record({ op: "put", path, id, data: id }, async () => {
      if (staged) await this.send({ stage: { ...at(path), staged, data } }, false);
      await this.send(
        { put: { ...at(path), size: data.length, ...(staged ? { staged } : { content: data }) } },
        true,
      );
    });
  }

  private stat(): Promise<boolean> {
    const path = this.prng.pick(PATHS);
    return this.record({ op: "stat", path }, async () => {
      const { directory, posix } = (await this.send({ stat: at(path) }, false)).stat?.info ?? {};
      return posix?.symlink || posix?.fifo ? "special" : directory ? "directory" : "file";
    });
  }

  private async withFile(
    path: string,
    use: (file: OpenFile) => Promise<unknown>,
    how = this.prng.pick(DISPOSITIONS),
    access = Access.READ_DATA | Access.WRITE_DATA | Access.APPEND_DATA,
  ): Promise<void> {
    const id = this.history.newId();
    let file!: OpenFile;
    const isOpen = await this.record({ op: "open", path, id, how }, async () => {
      const options = { disposition: how, access, shareMode: SHARE_MODE, directory: false };
      const library = await this.session.open(`demo:/${at(path).path}`, options);
      // The library would reconnect it, which a POSIX session rejects.
      if (this.posix) engineOf(this.session).handles.delete(stateOf(library));
      file = { id, handle: stateOf(library).id, library: this.posix ? null : library };
      return library.createAction === v1.CreateAction.CREATED ? "created" : "opened";
    });
    if (!isOpen) return;
    await use(file);
    const { handle, library } = file;
    await this.record({ op: "close", handle: id }, async () => {
      await (library?.close() ?? this.send({ close: { handle } }, true));
    });
  }

  private async changeContent(file: OpenFile): Promise<void> {
    const { id, handle } = file;
    const [size, data] = [this.prng.below(6), this.history.newId()];
    if (this.prng.chance(0.3))
      await this.change({ op: "truncate", handle: id, size }, { setInfo: { handle, endOfFile: size } }, file);
    await this.record({ op: "append", handle: id, data }, async () => {
      const { write } = await this.send(
        { write: { handle, data: Buffer.from(data), append: true } },
        true,
        file,
      );
      return write?.offset ?? 0;
    });
  }

  /** Some locks are given up while they are in flight, and the close has to release those that were granted. */
  private async lock(file: OpenFile): Promise<void> {
    const { id, handle, library } = file;
    const lock = { ...LOCKED, owner: Buffer.from(id), exclusive: true };
    const body = (unlock: boolean): v1.IFileRequest =>
      library
        ? { lock: { handle, elements: [{ ...LOCKED, exclusive: !unlock, unlock, failImmediately: true }] } }
        : { posixLock: { handle, lock, unlock } };
    const options = library && this.prng.chance(0.2) ? { deadlineMs: 2 } : undefined;
    const isLocked = await this.record({ op: "lock", handle: id }, async () => {
      await this.send(body(false), true, file, { options });
    });
    if (!isLocked) return;
    await this.changeContent(file);
    if (this.prng.chance(0.7)) await this.change({ op: "unlock", handle: id }, body(true), file);
  }

  /** While the handle is open no other client can move its file, so the path of the open stays true. */
  private newName(): Promise<unknown> {
    if (this.posix) return this.posixByPath();
    const [path, to] = this.twoPaths();
    const replace = this.prng.chance(0.5);
    const use = (file: OpenFile) => {
      const named = { handle: file.handle, targetPath: at(to).path };
      return this.prng.chance(0.6)
        ? this.change({ op: "link", path, to }, { link: named }, file)
        : this.change(
            { op: "rename", path, to, replace, posix: false },
            { rename: { ...named, replace } },
            file,
          );
    };
    return this.withFile(path, use, "open-if", Access.READ_DATA | Access.WRITE_DATA | Access.DELETE);
  }

  /** A write at an offset may be done twice (semantics.md B5), so it is linearizable only in a file of one client. */
  private async write(file: OpenFile): Promise<void> {
    const { id, handle } = file;
    const repeat = async (body: v1.IFileRequest) =>
      void (await this.send(body, false, file, { repeatable: true }));
    for (const data of [this.history.newId(), this.history.newId()])
      await this.record({ op: "write", handle: id, offset: 0, data }, () =>
        repeat({ write: { handle, data: Buffer.from(data) } }),
      );
    await this.record({ op: "write", handle: id, offset: 1, data: "\0" }, () =>
      repeat({ zero: { handle, offset: 1, length: 1 } }),
    );
    await this.record({ op: "read", handle: id }, async () => {
      await this.prng.pick(this.posix ? POSIX_HANDLE_CALLS : HANDLE_CALLS)(handle, (...call) =>
        this.send(...call, file),
      );
      const { read } = await this.send({ read: { handle, length: CONTENT_BYTES_MAX } }, false, file);
      return Buffer.from(read?.data ?? []).toString();
    });
  }
}

type HandleCall = (
  handle: v1.IHandleId,
  send: (body: v1.IFileRequest, mutating: boolean) => Promise<unknown>,
) => Promise<unknown>;

/** These change nothing that the model has. They have to succeed, and to leave the content alone. */
const HANDLE_CALLS: readonly HandleCall[] = [
  (handle, send) => send({ flush: { handle } }, false),
  (handle, send) => send({ setHandle: { handle, mode: 2 } }, true),
];
const POSIX_HANDLE_CALLS: readonly HandleCall[] = [
  (handle, send) => send({ allocate: { handle, offset: 0, length: 2 } }, false),
  (handle, send) =>
    send({ downgrade: { handle, desiredAccess: Access.READ_DATA, shareMode: SHARE_MODE } }, true),
  (_handle, send) => send({ setClientRecord: { record: Buffer.from("record") } }, false),
];
