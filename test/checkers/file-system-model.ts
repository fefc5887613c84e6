/** A small file system, against which the lean world and `make chaos` check their histories of names. */
import {
  checkLinearizable,
  explain,
  type Operation,
  type SequentialModel,
} from "../../src/testing/linearizability/index.js";
import { isBelow } from "../../src/wire/paths.js";
import { parentOf } from "../../src/vfs/paths.js";

/** "special" is a symbolic link or a FIFO. */
export type Kind = "file" | "directory" | "special";

/** `id` is unique in a history. It names the handle of an open, and the file that a call creates. */
export type FileCall =
  /** `file`: the directory comes with a file of this name, whose content is `id`. */
  | {
      readonly op: "make";
      readonly path: string;
      readonly id: string;
      readonly kind: Kind;
      readonly file?: string;
    }
  | { readonly op: "open"; readonly path: string; readonly id: string; readonly how: Disposition }
  | { readonly op: "put"; readonly path: string; readonly id: string; readonly data: string }
  | { readonly op: "remove"; readonly path: string; readonly what: "file" | "directory" | "tree" | "any" }
  | { readonly op: "link"; readonly path: string; readonly to: string }
  | {
      readonly op: "rename";
      readonly path: string;
      readonly to: string;
      readonly replace: boolean;
      readonly posix: boolean;
    }
  | { readonly op: "resize"; readonly path: string; readonly size: number }
  | { readonly op: "stat" | "touch"; readonly path: string }
  | { readonly op: "append"; readonly handle: string; readonly data: string }
  | { readonly op: "write"; readonly handle: string; readonly offset: number; readonly data: string }
  | { readonly op: "truncate"; readonly handle: string; readonly size: number }
  | { readonly op: "read" | "lock" | "unlock" | "close"; readonly handle: string }
  /** What the storage has at the end: the result is that of `describeTree`. */
  | { readonly op: "tree" };

export type Disposition = "create" | "open" | "open-if" | "overwrite-if";

/** `error` is the name of an error code. `value` is what an open did, a kind, the offset of an append, or content. */
export interface FileResult {
  readonly error?: string;
  readonly value?: string | number;
}

export type FileOperation = Operation<FileCall, FileResult>;

export interface Inode {
  readonly kind: Kind;
  readonly content: string;
  /** The handle that holds the file's one lock. */
  readonly lockedBy?: string | undefined;
}

/** Paths and handles lead to the ids of inodes. */
interface State {
  readonly names: Readonly<Record<string, string>>;
  readonly handles: Readonly<Record<string, string>>;
  readonly inodes: Readonly<Record<string, Inode>>;
}

/** Why a call cannot succeed, and the errors that may say so. The kinds of session differ in some of them. */
const REASONS = {
  missing: ["OBJECT_NAME_NOT_FOUND"],
  noParent: ["OBJECT_PATH_NOT_FOUND", "NOT_A_DIRECTORY"],
  exists: ["OBJECT_NAME_COLLISION"],
  notEmpty: ["DIRECTORY_NOT_EMPTY"],
  wrongKind: ["FILE_IS_A_DIRECTORY", "NOT_A_DIRECTORY", "ACCESS_DENIED", "INVALID_PARAMETER"],
  locked: ["LOCK_NOT_GRANTED"],
  notLocked: ["RANGE_NOT_LOCKED"],
  closed: ["FILE_CLOSED"],
} satisfies Record<string, string[]>;
type Reason = keyof typeof REASONS;

/** The model has neither share modes nor disks, so these may reject any call. That call must have had no effect. */
const ALWAYS_POSSIBLE = ["SHARING_VIOLATION", "DISK_FULL"];

const HOLE = "\0";
const STEPS_MAX = 2_000_000;

/** What a call does if nothing is in its way. */
interface Success {
  readonly state: State;
  readonly value?: string | number;
}

function inodeAt({ names, inodes }: State, path: string): Inode | undefined {
  return inodes[names[path] ?? ""];
}

function hasEntries({ names }: State, path: string): boolean {
  return Object.keys(names).some((other) => isBelow(other, path));
}

/** What keeps a call from finding an entry at `path`, or with `isNew` from making one there. */
function lookUp(state: State, path: string, isNew = false): Reason[] {
  const parent = parentOf(path);
  const above = parent === "" ? "directory" : inodeAt(state, parent)?.kind;
  // Only POSIX sessions see a special file. The others reject its name.
  if (above !== "directory") return above === "special" ? ["noParent", "wrongKind"] : ["noParent"];
  const kind = inodeAt(state, path)?.kind;
  if (!isNew) return kind === undefined ? ["missing"] : [];
  return kind === undefined ? [] : ["exists"];
}

function withInode(state: State, id: string, change: Partial<Inode>): State {
  const inode: Inode = { kind: "file", content: "", ...state.inodes[id], ...change };
  // Only inodes that can still be reached are kept, or each step would copy all that a long history has made.
  const reached = [...Object.values(state.names), ...Object.values(state.handles)];
  const kept = Object.entries(state.inodes).filter(([other]) => reached.includes(other));
  return { ...state, inodes: { ...Object.fromEntries(kept), [id]: inode } };
}

function withName(state: State, path: string, id: string): State {
  return { ...state, names: { ...state.names, [path]: id } };
}

/** Moves an entry with all below it. Null removes them. */
function moved(state: State, path: string, to: string | null): State {
  const isAt = (name: string, top: string) => name === top || isBelow(name, top);
  const names = Object.entries(state.names).flatMap(([name, id]) => {
    if (isAt(name, path)) return to === null ? [] : [[to + name.slice(path.length), id] as const];
    return to !== null && isAt(name, to) ? [] : [[name, id] as const];
  });
  return { ...state, names: Object.fromEntries(names) };
}

function resized(content: string, size: number): string {
  return content.slice(0, size).padEnd(size, HOLE);
}

/** Finds the regular file at `path`, or creates it as `id`. */
function fileAt(state: State, path: string, id: string): { state: State; id: string } | Reason[] {
  const found = state.names[path];
  if (found !== undefined) return state.inodes[found]?.kind === "file" ? { state, id: found } : ["wrongKind"];
  const reasons = lookUp(state, path, true);
  return reasons.length > 0 ? reasons : { state: withName(withInode(state, id, {}), path, id), id };
}

function open(state: State, { path, id, how }: FileCall & { op: "open" }): Success | Reason[] {
  const isThere = path in state.names;
  if (how === "open" && !isThere) return lookUp(state, path);
  const file = fileAt(state, path, id);
  if (Array.isArray(file)) return isThere && how !== "open" ? [...file, "exists"] : file;
  if (how === "create" && isThere) return ["exists"];
  const opened = how === "overwrite-if" ? withInode(file.state, file.id, { content: "" }) : file.state;
  const handles = { ...state.handles, [id]: file.id };
  return { state: { ...opened, handles }, value: isThere ? "opened" : "created" };
}

function remove(state: State, { path, what }: FileCall & { op: "remove" }): Success | Reason[] {
  const kind = inodeAt(state, path)?.kind;
  if (kind === undefined) return lookUp(state, path);
  if (what !== "any" && (what === "file") === (kind === "directory")) return ["wrongKind"];
  return what !== "tree" && hasEntries(state, path) ? ["notEmpty"] : { state: moved(state, path, null) };
}

function rename(state: State, { path, to, replace, posix }: FileCall & { op: "rename" }): Success | Reason[] {
  const [source, target] = [inodeAt(state, path), inodeAt(state, to)];
  const reasons = [...lookUp(state, path), ...(target && replace ? [] : lookUp(state, to, true))];
  if (isBelow(to, path)) reasons.push("wrongKind");
  if (target && replace) {
    const [fromDirectory, toDirectory] = [source?.kind === "directory", target.kind === "directory"];
    if (fromDirectory !== toDirectory || (toDirectory && !posix)) reasons.push("wrongKind", "exists");
    if (hasEntries(state, to)) reasons.push("notEmpty", "exists");
  }
  if (reasons.length > 0) return reasons;
  return { state: posix && state.names[path] === state.names[to] ? state : moved(state, path, to) };
}

function byHandle(state: State, call: Extract<FileCall, { handle: string }>): Success | Reason[] {
  const id = state.handles[call.handle];
  if (id === undefined) return ["closed"];
  const { content, lockedBy } = state.inodes[id] as Inode;
  const changed = (change: Partial<Inode>) => ({ state: withInode(state, id, change) });
  switch (call.op) {
    case "append":
      return { ...changed({ content: content + call.data }), value: content.length };
    case "write":
      return changed({
        content: resized(content, call.offset) + call.data + content.slice(call.offset + call.data.length),
      });
    case "truncate":
      return changed({ content: resized(content, call.size) });
    case "read":
      return { state, value: content };
    case "lock":
      return lockedBy === undefined ? changed({ lockedBy: call.handle }) : ["locked"];
    case "unlock":
      return lockedBy === call.handle ? changed({ lockedBy: undefined }) : ["notLocked"];
    case "close": {
      const { [call.handle]: _closed, ...handles } = state.handles;
      return {
        state: { ...(lockedBy === call.handle ? changed({ lockedBy: undefined }).state : state), handles },
      };
    }
  }
}

function perform(state: State, call: FileCall): Success | Reason[] {
  if ("handle" in call) return byHandle(state, call);
  if (call.op === "tree") {
    const paths = Object.keys(state.names);
    return { state, value: describeTree(paths.map((path) => [path, inodeAt(state, path) as Inode])) };
  }
  const { path } = call;
  const [id = "", inode] = [state.names[path], inodeAt(state, path)];
  switch (call.op) {
    case "open":
      return open(state, call);
    case "remove":
      return remove(state, call);
    case "rename":
      return rename(state, call);
    case "make": {
      const reasons = lookUp(state, path, true);
      if (reasons.length > 0) return reasons;
      const made = withName(withInode(state, call.id, { kind: call.kind }), path, call.id);
      if (call.file === undefined) return { state: made };
      const inner = `${call.id}${call.file}`;
      return { state: withName(withInode(made, inner, { content: call.id }), `${path}/${call.file}`, inner) };
    }
    case "put": {
      const file = fileAt(inode?.kind === "special" ? moved(state, path, null) : state, path, call.id);
      return Array.isArray(file) ? file : { state: withInode(file.state, file.id, { content: call.data }) };
    }
    case "link": {
      const reasons = [...lookUp(state, path), ...lookUp(state, call.to, true)];
      if (inode?.kind === "directory") reasons.push("wrongKind");
      return reasons.length > 0 ? reasons : { state: withName(state, call.to, id) };
    }
    case "resize":
      if (inode?.kind !== "file") return inode ? ["wrongKind"] : lookUp(state, path);
      return { state: withInode(state, id, { content: resized(inode.content, call.size) }) };
    case "touch":
      return inode ? { state } : lookUp(state, path);
    case "stat":
      return inode ? { state, value: inode.kind } : lookUp(state, path);
  }
}

/** Sessions that are not POSIX neither replace an open file nor move or remove a tree with one, and reject the name of a special file. */
function mayBeDenied(state: State, call: FileCall): boolean {
  const open = Object.keys(state.names).filter((name) =>
    Object.values(state.handles).includes(state.names[name] ?? ""),
  );
  const movesTree = (call.op === "remove" && call.what === "tree") || (call.op === "rename" && !call.posix);
  if (movesTree && open.some((name) => isBelow(name, call.path))) return true;
  if (call.op === "rename" && !call.posix && open.includes(call.to)) return true;
  const paths = [...("path" in call ? [call.path] : []), ...("to" in call ? [call.to] : [])];
  return paths.some((path) => inodeAt(state, path)?.kind === "special");
}

/** Those sessions do not see a special file, so they remove no tree that has one. */
function hasUnseenEntry(state: State, call: FileCall): boolean {
  const isUnseen = (name: string) => inodeAt(state, name)?.kind === "special";
  return (
    call.op === "remove" &&
    Object.keys(state.names).some((name) => isBelow(name, call.path) && isUnseen(name))
  );
}

export const fileSystemModel: SequentialModel<State, FileCall, FileResult> = {
  initial: { names: {}, handles: {}, inodes: {} },
  step(state, call, result) {
    const outcome = perform(state, call);
    // A close whose fsync fails on a full share has closed the handle.
    const hasClosed = call.op === "close" && result?.error === "DISK_FULL";
    if (result === null || hasClosed) return Array.isArray(outcome) ? state : outcome.state;
    const { error } = result;
    if (error === undefined)
      return !Array.isArray(outcome) && outcome.value === result.value ? outcome.state : null;
    const reasons: Reason[] = Array.isArray(outcome)
      ? outcome
      : hasUnseenEntry(state, call)
        ? ["notEmpty"]
        : [];
    const codes: string[] = [...ALWAYS_POSSIBLE, ...reasons.flatMap((reason) => REASONS[reason])];
    return codes.includes(error) || (error === "ACCESS_DENIED" && mayBeDenied(state, call)) ? state : null;
  },
  key({ names, handles, inodes }) {
    const part = (ids: State["names"]) =>
      Object.entries(ids)
        .map(([name, id]) => `${name}=${id},${inodes[id]?.content},${inodes[id]?.lockedBy}`)
        .sort();
    return `${part(names).join(" ")}|${part(handles).join(" ")}`;
  },
};

/** The result of the call "tree" for these entries. */
export function describeTree(entries: readonly (readonly [path: string, inode: Inode])[]): string {
  const lines = entries.map(
    ([path, { kind, content }]) => `${path}=${kind === "file" ? `"${content}"` : kind}`,
  );
  return lines.sort().join(" ");
}

/** Null if the calls are linearizable and leave `tree`, and otherwise what stands against that. */
export function problemOfHistory(calls: readonly FileOperation[], tree: string): string | null {
  const endUs =
    calls.reduce((us, { callUs, returnUs, output }) => Math.max(us, output ? returnUs : callUs), 0) + 1;
  const end: FileOperation = {
    client: 0,
    input: { op: "tree" },
    callUs: endUs,
    returnUs: endUs,
    output: { value: tree },
  };
  const history = [...calls, end];
  const { verdict, longest } = checkLinearizable(history, fileSystemModel, STEPS_MAX);
  if (verdict === "linearizable") return null;
  const told = ({ client, input, output, callUs, returnUs }: FileOperation) =>
    `\n  ${callUs} to ${returnUs}, client ${client}: ${Object.values(input).join(" ")} gives ${JSON.stringify(output)}`;
  const before = longest.reduce((state, position) => {
    const { input, output } = history[position] as FileOperation;
    return fileSystemModel.step(state, input, output) as State;
  }, fileSystemModel.initial);
  const { value } = perform(before, { op: "tree" }) as Success;
  return `the history of names is ${verdict} after ${JSON.stringify(value)}${explain(history, longest, told)}`;
}
