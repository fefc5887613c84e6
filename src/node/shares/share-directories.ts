/** The directories below `shareRoots`, among which operators choose and create those of new shares. */
import { mkdir, open, readdir, realpath, stat } from "node:fs/promises";
import { dirname, join, relative, resolve, sep } from "node:path";
import type { UntypedServiceImplementation } from "@grpc/grpc-js";
import { unary } from "../../admin-server/service.js";
import { isWithin } from "../../runtime/is-within.js";
import { realPathOf } from "../../runtime/real-path.js";
import { shareMode } from "../../vfs/shares/open-root.js";
import { errnoOf } from "../../wire/errno.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { type Aliases, aliasesOf, isInSnapshotOf, overlapOf, type Placed } from "./overlap.js";
import { addAdvice } from "./serve-advice.js";
import type { SharesAdminParts } from "./shares-admin.js";

/** A listing ends at this many. */
export const DIRECTORIES_MAX = 500;
const PATH_BYTES_MAX = 4_095;

const invalid = (message: string, next: string) =>
  new HoldfastError(ErrorCode.INVALID_ARGUMENT, message, { next });

/** The gRPC handlers. The authorization table keeps them to operators. */
export function directoryHandlers(parts: SharesAdminParts): UntypedServiceImplementation {
  const directories = new ShareDirectories(parts);
  return {
    ListDirectories: unary((request: v1.IListDirectoriesRequest) => directories.list(request.path ?? "")),
    CreateDirectory: unary((request: v1.ICreateDirectoryRequest) => directories.create(request)),
  };
}

class ShareDirectories {
  private last: Promise<unknown> = Promise.resolve();

  constructor(private readonly parts: SharesAdminParts) {}

  async list(given: string): Promise<v1.IListDirectoriesReply> {
    const roots = this.parts.config.shareRoots;
    if (given === "") {
      const directories = roots.map((path) => ({ path, share: shareAround([path], this.shares) }));
      const hasRoom = directories.some(({ share }) => share === "");
      return { directories, advice: hasRoom ? "" : addAdvice(roots) };
    }
    const path = this.belowRoot(given);
    return this.onStorage(path, "listed", async () => {
      const { real, aliases } = await this.locate(path);
      const names = (await readdir(real, { withFileTypes: true }))
        .filter((entry) => entry.isDirectory() && isPlain(entry.name) && entry.name !== "lost+found")
        .map(({ name }) => name)
        .sort(new Intl.Collator().compare);
      const { shares } = this;
      const directories = names.slice(0, DIRECTORIES_MAX).map((name) => ({
        path: join(path, name),
        share: shareAround([join(path, name), join(real, name)], shares, aliases),
      }));
      return { directories, truncated: names.length > DIRECTORIES_MAX };
    });
  }

  async create({ path: given, acls }: v1.ICreateDirectoryRequest): Promise<v1.ICreateDirectoryReply> {
    const { replica, clock, timeoutMs } = this.parts;
    const path = this.belowRoot(given ?? "");
    // Another node may have just added a share there.
    await replica.readBarrier(clock.monotonicMs() + timeoutMs);
    return this.onStorage(path, "created", async () => {
      const { real, aliases } = await this.locate(path);
      const shares = this.shares.map((share) => ({ ...share, acceptOverlap: false }));
      const overlap = overlapOf({ name: "", path }, shares, aliases);
      if (overlap !== null) throw invalid(`${path} ${overlap}`, "choose another directory");
      await createDirectory(real, shareMode(acls ?? false));
      return { path };
    });
  }

  /** The absolute path, as far as it can be judged without the storage. */
  private belowRoot(given: string): string {
    const roots = this.parts.config.shareRoots;
    const path = resolve(roots[0] ?? "/", given);
    if (Buffer.byteLength(path) > PATH_BYTES_MAX)
      throw invalid(`the path has more than ${PATH_BYTES_MAX} bytes`, "choose a shorter one");
    this.checkBelow(roots, path, path);
    return path;
  }

  private checkBelow(roots: readonly string[], path: string, subject: string): void {
    const around = roots.filter((root) => isWithin(root, path));
    if (around.length === 0)
      throw invalid(
        `${subject} is not below shareRoots (${this.parts.config.shareRoots.join(", ") || "not set"})`,
        "choose a directory on the shared storage",
      );
    if (!around.some((root) => relative(root, path).split(sep).every(isPlain)))
      throw invalid(
        `${subject} has a name that begins with a dot or holds a control character`,
        "choose another name",
      );
  }

  /** Where the path really leads. Throws if that is outside the roots, or in a share, whose names only its users may see. */
  private async locate(path: string): Promise<{ readonly real: string; readonly aliases: Aliases }> {
    // A root that is missing may be a missing mount, and is never created.
    const roots = await Promise.all(
      this.parts.config.shareRoots.map((root) => realpath(root).catch(() => [])),
    );
    const real = await realPathOf(path);
    if (real === path && !roots.flat().some((root) => isWithin(root, real)))
      throw new Error("its share root is missing; is the storage mounted?");
    this.checkBelow(roots.flat(), real, `${path}, which leads to ${real},`);
    const aliases = await aliasesOf([{ name: "", path }, ...this.shares]);
    const share = shareAround([path, ...(aliases.get(path) ?? [])], this.shares, aliases);
    if (share !== "") throw invalid(`${path} is in share ${share}`, "choose a directory outside it");
    return { real, aliases };
  }

  /** One call at a time, so that a storage that hangs holds one thread. */
  private onStorage<T>(path: string, verb: string, work: () => Promise<T>): Promise<T> {
    const result = this.last.then(work).catch((error: unknown) => {
      if (error instanceof HoldfastError) throw error;
      const isDenied = errnoOf(error) === "EACCES";
      throw new HoldfastError(
        ErrorCode.PRECONDITION_FAILED,
        `${path} cannot be ${verb} at ${this.parts.config.name}: ${(error as Error).message.replace(/, \w+ '.*/s, "")}`,
        {
          next: isDenied
            ? `let uid ${process.getuid?.()} use the directory above it`
            : "choose another directory",
        },
      );
    });
    this.last = result.catch(() => {});
    return result;
  }

  /** Also those that are withheld. */
  private get shares(): Placed[] {
    const { shares, withheld } = this.parts.rights.catalog;
    return [...shares, ...withheld.map(({ share }) => share)];
  }
}

/** Hidden names are the storage's or Holdfast's: on CephFS a directory in `.snap` is a new snapshot. */
const isPlain = (name: string): boolean => !/^\.|\p{Cc}/u.test(name);

/** The name of the share that is or contains a directory, now or in a snapshot; empty if none does. */
function shareAround(spellings: readonly string[], shares: readonly Placed[], aliases?: Aliases): string {
  const contains = (outer: string) => spellings.some((inner) => isWithin(outer, inner));
  const around =
    shares.find(({ path }) => [path, ...(aliases?.get(path) ?? [])].some(contains)) ??
    shares.find((share) => isInSnapshotOf(share, spellings, aliases));
  return around?.name ?? "";
}

/** With those above it, and durably. One that exists keeps its mode. */
async function createDirectory(path: string, mode: number): Promise<void> {
  try {
    await mkdir(path, { mode });
  } catch (error) {
    if (errnoOf(error) === "ENOENT") {
      await createDirectory(dirname(path), shareMode(false));
      await mkdir(path, { mode });
    } else if (errnoOf(error) !== "EEXIST" || !(await stat(path)).isDirectory()) throw error;
  }
  const parent = await open(dirname(path));
  try {
    await parent.sync();
  } finally {
    await parent.close();
  }
}
