/**
 * A client that makes random calls on a few names which others use too, and records them for `file-system-model.ts`. It calls the
 * library's public methods, and builds a request only for what the library does not offer.
 */
import { stateOf } from "../../src/client/files/handle.js";
import {
  Access,
  ErrorCode,
  type Handle,
  HoldfastError,
  type OpenOptions,
  type Session,
  v1,
} from "../../src/client/index.js";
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
const READ_AND_HANDLE_CACHING = 3;
const CONTENT_BYTES_MAX = 4_096;

type Value = FileResult["value"];

/** The calls of all clients. */
export class NameHistory {
  private readonly recorded = new Set<FileOperation>();
  private serial = 0;

  /** `storageFails`: any call may get STORAGE_FAILED, and must have had no effect then. */
  constructor(
    private readonly nowUs: () => number,
    private readonly storageFails = false,
  ) {}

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
    if (output === "not done" || (this.storageFails && output.error === "STORAGE_FAILED")) return false;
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

function nameOf(path: string): string {
  return `demo:/${at(path).path}`;
}

interface OpenFile {
  readonly id: string;
  readonly library: Handle;
  readonly handle: v1.IHandleId;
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
    mkdir: () => this.mkdir(),
    remove: () => this.remove("file"),
    rmdir: () => this.remove(this.posix || this.prng.chance(0.5) ? "directory" : "tree"),
    rename: () => this.rename(...this.twoPaths(), this.prng.chance(0.7)),
    put: () => this.put(),
    stat: () => this.stat(),
    other: () =>
      this.posix ? this.posixByPath() : this.prng.chance(0.5) ? this.touch() : this.remove("file"),
  };

  readonly byHandle: Record<string, () => Promise<unknown>> = {
    append: () => this.withAnyKind((file) => this.changeContent(file)),
    lock: () => this.withAnyKind((file) => this.lock(file)),
    link: () => this.newName(),
  };

  /** Steps that meet each other, or a fault, too seldom among all the others. */
  readonly focused: Record<"claim" | "plainAppend", () => Promise<unknown>> = {
    claim: () =>
      this.prng.chance(0.35) ? this.put("a") : this.rename("a", this.prng.pick(["b", "c"]), true),
    plainAppend: async () => {
      let isThere = false;
      const append = async ({ id, library }: OpenFile) => {
        isThere = true;
        const data = this.history.newId();
        await this.record({ op: "append", handle: id, data }, () => library.append(Buffer.from(data)));
      };
      // No other step touches this file, so an append that was denied stays to be seen.
      if (!this.posix) await this.withFile("log", append, "open", { kind: "plain" });
      if (!isThere) await this.withFile("log", append, "open-if");
    },
  };

  step(): Promise<unknown> {
    return this.prng.pick(Object.values(this.prng.chance(0.65) ? this.byPath : this.byHandle))();
  }

  /** Needs storage that can punch holes. */
  writeOwnFile(): Promise<void> {
    return this.withFile(`own-${this.number}`, (file) => this.write(file), "open-if", { access: "all" });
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
    const handle = file && !this.posix && stateOf(file.library);
    const spec = { body, mutating, ...more };
    return handle ? handle.home.call({ ...spec, handle }) : engineOf(this.session).call(spec);
  }

  private change(call: FileCall, body: v1.IFileRequest, file?: OpenFile): Promise<boolean> {
    return this.record(call, async () => void (await this.send(body, true, file)));
  }

  private mkdir(): Promise<boolean> {
    const [path, id] = [this.prng.pick(PATHS), this.history.newId()];
    const isFilled = !this.posix && !path.includes("/") && this.prng.chance(0.3);
    const files = isFilled ? [{ name: "x", content: Buffer.from(id) }] : [];
    return this.record({ op: "make", path, id, kind: "directory", ...(isFilled && { file: "x" }) }, () =>
      this.session.mkdir(nameOf(path), { files }),
    );
  }

  private makeSpecial(body: (place: ReturnType<typeof at>) => v1.IFileRequest): Promise<boolean> {
    const path = this.prng.pick(PATHS);
    return this.change({ op: "make", path, id: this.history.newId(), kind: "special" }, body(at(path)));
  }

  private remove(what: "file" | "directory" | "tree"): Promise<boolean> {
    const path = this.prng.pick(PATHS);
    const call = { op: "remove", path, what } as const;
    if (what === "tree") return this.change(call, { remove: { ...at(path), directory: true, tree: true } });
    return this.record(call, () => this.session.remove(nameOf(path), { directory: what === "directory" }));
  }

  private touch(): Promise<boolean> {
    const path = this.prng.pick(PATHS);
    return this.record({ op: "touch", path }, () =>
      this.session.setAttributes(nameOf(path), { modifiedMs: 1_000 }),
    );
  }

  private posixByPath(): Promise<boolean> {
    const [path, to] = this.twoPaths();
    const size = this.prng.below(6);
    return this.prng.pick([
      () => this.makeSpecial((place) => ({ symlink: { ...place, target: "nowhere" } })),
      () => this.makeSpecial((mknod) => ({ mknod })),
      () => this.change({ op: "link", path, to }, { link: { ...at(path), targetPath: at(to).path } }),
      () => this.change({ op: "resize", path, size }, { setAttributes: { ...at(path), size } }),
      () => this.remove("file"),
    ])();
  }

  private rename(path: string, to: string, replace: boolean): Promise<boolean> {
    return this.record({ op: "rename", path, to, replace, posix: this.posix }, () =>
      this.session.rename(nameOf(path), nameOf(to), { replace }),
    );
  }

  private put(path = this.prng.pick(PATHS)): Promise<boolean> {
    const id = this.history.newId();
    // Content that fills a chunk is staged.
    const options = this.prng.chance(0.5) ? { chunkBytes: id.length } : {};
    return this.record({ op: "put", path, id, data: id }, async () => {
      await this.session.writeFile(nameOf(path), id, options);
    });
  }

  private stat(): Promise<boolean> {
    const path = this.prng.pick(PATHS);
    return this.record({ op: "stat", path }, async () => {
      const { directory, posix } = await this.session.stat(nameOf(path));
      return posix?.symlink || posix?.fifo ? "special" : directory ? "directory" : "file";
    });
  }

  /** The create of a handle that ends with its node need not outlast a power loss, so such a handle only opens. */
  private withAnyKind(use: (file: OpenFile) => Promise<unknown>): Promise<void> {
    const path = this.prng.pick(PATHS);
    if (this.posix || this.prng.chance(0.5)) return this.withFile(path, use);
    const kind = this.prng.pick(["plain", "plain", "durable", "resilient"] as const);
    const lease = { key: this.prng.bytes(16), state: READ_AND_HANDLE_CACHING, version: 2 };
    return this.withFile(path, use, "open", { kind, ...(kind === "durable" && { lease }) });
  }

  private async withFile(
    path: string,
    use: (file: OpenFile) => Promise<unknown>,
    how = this.prng.pick(DISPOSITIONS),
    more: OpenOptions = {},
  ): Promise<void> {
    const id = this.history.newId();
    let library!: Handle;
    const isOpen = await this.record({ op: "open", path, id, how }, async () => {
      const access = Access.READ_DATA | Access.WRITE_DATA | Access.APPEND_DATA;
      const options = { disposition: how, access, shareMode: SHARE_MODE, directory: false, ...more };
      library = await this.session.open(nameOf(path), options);
      // The library would reconnect it, which a POSIX session rejects.
      if (this.posix) engineOf(this.session).handles.delete(stateOf(library));
      return library.createAction === v1.CreateAction.CREATED ? "created" : "opened";
    });
    if (!isOpen) return;
    const work = () => use({ id, library, handle: stateOf(library).id });
    // The cluster may close a handle of another kind at any moment, so its close spans all its calls.
    const lasts = more.kind === undefined;
    if (lasts) await work();
    await this.record({ op: "close", handle: id }, async () => {
      if (!lasts) await work();
      await library.close();
    });
  }

  private async changeContent({ id, library }: OpenFile): Promise<void> {
    const [size, data] = [this.prng.below(6), this.history.newId()];
    if (this.prng.chance(0.3))
      await this.record({ op: "truncate", handle: id, size }, () => library.truncate(size));
    await this.record({ op: "append", handle: id, data }, () => library.append(Buffer.from(data)));
  }

  /** Some locks are given up while they are in flight, and the close has to release those that were granted. */
  private async lock(file: OpenFile): Promise<void> {
    const { id, handle, library } = file;
    const lock = { ...LOCKED, owner: Buffer.from(id), exclusive: true };
    const posixLock = async (unlock: boolean) =>
      void (await this.send({ posixLock: { handle, lock, unlock } }, true));
    const tryLock = async () => {
      if (!(await library.tryLock(LOCKED, this.prng.chance(0.2) ? { deadlineMs: 2 } : {})))
        throw new HoldfastError(ErrorCode.LOCK_NOT_GRANTED, "another handle has the lock");
    };
    if (!(await this.record({ op: "lock", handle: id }, () => (this.posix ? posixLock(false) : tryLock()))))
      return;
    await this.changeContent(file);
    if (this.prng.chance(0.7))
      await this.record({ op: "unlock", handle: id }, () =>
        this.posix ? posixLock(true) : library.unlock(LOCKED),
      );
  }

  /** While the handle is open no other client can move its file, so the path of the open stays true. */
  private newName(): Promise<unknown> {
    if (this.posix) return this.posixByPath();
    const [path, to] = this.twoPaths();
    const replace = this.prng.chance(0.5);
    const use = ({ library }: OpenFile) =>
      this.prng.chance(0.6)
        ? this.record({ op: "link", path, to }, () => library.link(nameOf(to)))
        : this.record({ op: "rename", path, to, replace, posix: false }, () =>
            library.rename(nameOf(to), { replace }),
          );
    return this.withFile(path, use, "open-if", {
      access: Access.READ_DATA | Access.WRITE_DATA | Access.DELETE,
    });
  }

  /** A write at an offset may be done twice (semantics.md B5), so it is linearizable only in a file of one client. */
  private async write(file: OpenFile): Promise<void> {
    const { id, handle, library } = file;
    for (const data of [this.history.newId(), this.history.newId()])
      await this.record({ op: "write", handle: id, offset: 0, data }, () =>
        library.write(0, Buffer.from(data)),
      );
    await this.record({ op: "write", handle: id, offset: 1, data: "\0" }, async () => {
      await this.send({ zero: { handle, offset: 1, length: 1 } }, false, file, { repeatable: true });
    });
    await this.record({ op: "read", handle: id }, async () => {
      await this.prng.pick(this.posix ? POSIX_HANDLE_CALLS : HANDLE_CALLS)(file, (...call) =>
        this.send(...call, file),
      );
      return Buffer.from(await library.read(0, CONTENT_BYTES_MAX)).toString();
    });
  }
}

type HandleCall = (
  file: OpenFile,
  send: (body: v1.IFileRequest, mutating: boolean) => Promise<unknown>,
) => Promise<unknown>;

/** These change nothing that the model has. They have to succeed, and to leave the content alone. */
const HANDLE_CALLS: readonly HandleCall[] = [
  ({ library }) => library.flush(),
  ({ library }) => library.setDeleteOnClose(true).then(() => library.setDeleteOnClose(false)),
  ({ handle }, send) => send({ setHandle: { handle, mode: 2 } }, true),
];
const POSIX_HANDLE_CALLS: readonly HandleCall[] = [
  ({ handle }, send) => send({ allocate: { handle, offset: 0, length: 2 } }, false),
  ({ handle }, send) =>
    send({ downgrade: { handle, desiredAccess: Access.READ_DATA, shareMode: SHARE_MODE } }, true),
  (_file, send) => send({ setClientRecord: { record: Buffer.from("record") } }, false),
];
