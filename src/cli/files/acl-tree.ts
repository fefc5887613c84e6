/** Passes a new ACL on to all that inherits from it, which is the client's job in Windows too. */
import { Control, type Descriptor, decodeDescriptor, encodeDescriptor, Part } from "../../acl/descriptor.js";
import { reinherit } from "../../acl/inheritance.js";
import type { Handle, Session, v1 } from "../../client/index.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";

/** Walks of a tree in which each finds more to change. */
const PASSES_MAX = 5;

const GONE: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.OBJECT_NAME_NOT_FOUND,
  ErrorCode.OBJECT_PATH_NOT_FOUND,
  ErrorCode.NOT_A_DIRECTORY,
  ErrorCode.DELETE_PENDING,
]);

const WHY_KEPT: ReadonlyMap<ErrorCode, string> = new Map([
  [ErrorCode.ACCESS_DENIED, "access denied"],
  [ErrorCode.SHARING_VIOLATION, "in use"],
]);

/** A file or directory that is open, with the ACL that it is to have. */
interface Opened {
  /** `share:/path`, without symbolic links. */
  readonly file: string;
  readonly handle: Handle;
  readonly mayList: boolean;
  readonly wanted: Descriptor;
}

/** Sets the ACL of `file`, whose path has no symbolic links. Returns what keeps its old permissions, each with the reason. */
export async function setAclOfTree(
  session: Session,
  file: string,
  directory: boolean,
  wanted: Descriptor,
): Promise<ReadonlyMap<string, string>> {
  const walk = new AclWalk(session);
  const opened = await walk.open(file, directory, true);
  try {
    await walk.run({ file, ...opened, wanted });
  } finally {
    await opened.handle.close();
  }
  return walk.kept;
}

class AclWalk {
  readonly kept = new Map<string, string>();
  /** By file id, since clients may rename what is done, and give its name to another file. */
  private readonly done = new Set<string>();
  private changes = 0;

  constructor(private readonly session: Session) {}

  async run(top: Opened): Promise<void> {
    await this.change(top);
    if (!top.mayList) return;
    // A client may have moved a file from where the walk had not been yet to where it had.
    for (let passes = 1; passes < PASSES_MAX; passes++) {
      const before = this.changes;
      // A client may have renamed it, too.
      const file = `${top.file.slice(0, top.file.indexOf(":"))}:/${(await top.handle.stat()).path ?? ""}`;
      await this.visitContent({ ...top, file }, true);
      if (this.changes === before) return;
    }
    this.kept.set(`some of the content of ${top.file}`, "clients keep moving files with other ACLs");
  }

  /** A directory that the caller may change and not list is opened all the same. */
  async open(
    file: string,
    directory: boolean,
    changes: boolean,
  ): Promise<Pick<Opened, "handle" | "mayList">> {
    const needed = access.readAttributes | access.readControl | (changes ? access.writeDac : 0);
    const open = (more: number) =>
      this.session.open(file, { kind: "plain", directory, access: needed | more });
    if (!directory) return { handle: await open(0), mayList: false };
    try {
      return { handle: await open(access.readData), mayList: true };
    } catch (error) {
      const why = WHY_KEPT.get(HoldfastError.from(error).code);
      if (why === undefined) throw error;
      const handle = await open(0);
      if (!this.done.has(handle.info.fileId ?? "")) this.kept.set(`the content of ${file}`, why);
      return { handle, mayList: false };
    }
  }

  /**
   * The content comes first: a file without a descriptor follows its directory at once, and that may keep the caller out. Files that
   * are created meanwhile inherit the old ACL, so the directory is listed again, through its handle, once it has the new one.
   */
  private async change(opened: Opened): Promise<void> {
    const { file, handle, wanted } = opened;
    await this.visitContent(opened, false);
    const descriptor = encodeDescriptor({ ...wanted, control: wanted.control | Control.AUTO_INHERIT_REQ });
    await handle.setSecurityDescriptor(descriptor, Part.DACL).catch((error: unknown) => {
      const { code, message, extras } = HoldfastError.from(error);
      throw code === ErrorCode.LIMIT_EXCEEDED
        ? new HoldfastError(code, `${file}: ${message}`, extras)
        : error;
    });
    this.changes += 1;
    await this.visitContent(opened, false);
  }

  /** `again`: enters the directories that are done, too. */
  private async visitContent({ file, handle, mayList, wanted }: Opened, again: boolean): Promise<void> {
    if (!mayList) return;
    for await (const entry of handle.list()) {
      const isDone = this.done.has(entry.fileId ?? "") && !hasHardLinks(entry);
      // The target of a link inherits from its own directory.
      if (entry.link || (isDone && !(again && entry.directory))) continue;
      const child = `${file.replace(/\/$/, "")}/${entry.name}`;
      try {
        await this.visit(child, entry, wanted, again);
      } catch (error) {
        const { code } = HoldfastError.from(error);
        if (GONE.has(code)) continue;
        const why = WHY_KEPT.get(code);
        if (why === undefined) throw error;
        if (!isDone) this.kept.set(child, why);
      }
    }
  }

  private async visit(file: string, entry: v1.IFileInfo, parent: Descriptor, again: boolean): Promise<void> {
    const directory = entry.directory ?? false;
    const listed = decodeDescriptor(await this.session.securityDescriptor(file));
    const now = reinherit(parent, listed, directory);
    const differs = !isSame(now, listed);
    // A file without a descriptor has followed its directory since the last visit.
    if (!differs) this.kept.delete(file);
    if (!differs && (!directory || now === listed)) return void this.done.add(entry.fileId ?? "");
    const { handle, mayList } = await this.open(file, directory, differs);
    try {
      // Only the handle is sure to stay with one file: a link may have taken its name, or that of a directory above.
      const { fileId, path } = handle.info;
      if (file.slice(file.indexOf(":/") + 2) !== path) return;
      if (hasHardLinks(handle.info))
        return void this.kept.set(file, "it has hard links, which may be in other directories");
      const present = decodeDescriptor(await handle.securityDescriptor());
      const opened = { file, handle, mayList, wanted: reinherit(parent, present, directory) };
      if (!isSame(opened.wanted, present)) await this.change(opened);
      else if (opened.wanted !== present) await this.visitContent(opened, again);
      this.done.add(fileId ?? "");
    } finally {
      await handle.close();
    }
  }
}

function hasHardLinks({ directory, linkCount }: v1.IFileInfo): boolean {
  return !directory && (linkCount ?? 1) > 1;
}

function isSame(a: Descriptor, b: Descriptor): boolean {
  return encodeDescriptor(a).equals(encodeDescriptor(b));
}
