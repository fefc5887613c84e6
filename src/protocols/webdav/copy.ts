/** Copies a file or a tree, file by file. */
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { auditFile } from "./audit.js";
import { modifiedOf } from "./conditions.js";
import { copyProperties } from "./dead-properties.js";
import { DavError } from "./errors.js";
import type { Exchange } from "./exchange.js";
import type { Info } from "./files.js";
import type { Failure } from "./multistatus.js";
import { movesPermissions, originalOf } from "./original.js";
import { childOf, type Place } from "./places.js";
import { inBatches, type Listed, removeListed, statusOfMember } from "./tree.js";
import { Upload } from "./upload.js";
import { Changed, readerOf, reading, versionToSend } from "./version.js";

export interface Copy {
  readonly from: Place;
  readonly info: Info;
  readonly to: Place;
  /** What is to be replaced. */
  readonly there: Info | null;
  readonly depth: number;
}

/** Copies what it can, and returns the rest. Throws where that is the top itself. */
export async function copyTree(exchange: Exchange, copy: Copy): Promise<readonly Failure[]> {
  const walk = new CopyWalk(exchange, false);
  await walk.run(copy);
  return walk.failures;
}

/** Copies all of it, or throws and leaves nothing. Returns the sources, as they were when they were copied. */
export async function copyWhole(exchange: Exchange, copy: Copy): Promise<readonly Listed[]> {
  const walk = new CopyWalk(exchange, true);
  await walk.run(copy);
  return walk.sources;
}

class CopyWalk {
  readonly failures: Failure[] = [];
  readonly sources: Listed[] = [];
  private readonly created: Listed[] = [];

  constructor(
    private readonly exchange: Exchange,
    private readonly isWhole: boolean,
  ) {}

  async run(copy: Copy): Promise<void> {
    try {
      await this.copyOne(copy);
      await this.copyBelow(copy);
    } catch (error) {
      await removeListed(this.exchange, this.created);
      throw error;
    }
  }

  private async copyOne({ from, info, to, there }: Copy): Promise<void> {
    const { exchange } = this;
    const mode = modeOfCopy(exchange, info, to);
    if (info.directory) {
      const original = await originalOf(exchange, from, info, to);
      await exchange.files.change({ makeDirectory: { ...to, ...(mode && { posix: { mode } }), original } });
    }
    const copied = info.directory ? info : await copyFile(exchange, from, to, there);
    this.sources.push({ place: from, info: copied });
    if (there === null) this.created.push({ place: to, info, isCopy: true });
    await copyProperties(exchange, from, info, to);
  }

  /** Files several at a time, directories one by one. */
  private async copyBelow({ from, info, to, depth }: Copy): Promise<void> {
    if (!info.directory || depth === 0) return;
    const copyMember = (child: Info) => {
      const name = child.name ?? "";
      return this.copyMember({
        from: childOf(from, name),
        to: childOf(to, name),
        there: null,
        info: child,
        depth,
      });
    };
    for await (const page of this.exchange.files.list(from)) {
      await inBatches(
        page.filter(({ directory }) => !directory),
        copyMember,
      );
      for (const child of page) if (child.directory) await copyMember(child);
    }
  }

  private async copyMember(copy: Copy): Promise<void> {
    const { exchange } = this;
    const { from, info, to } = copy;
    try {
      // It leads out of the tree, or to the destination, or to one of its own ancestors.
      if (info.link && info.directory) throw new DavError(403, "it is a symbolic link to a directory");
      if (info.directory) await exchange.check({ ...from, access: access.readData });
      await this.copyOne(copy);
    } catch (error) {
      return this.fail(copy, error);
    }
    auditFile(exchange, { action: "copy", result: "ok" }, from, to);
    await this.copyBelow(copy).catch((error: unknown) => this.fail(copy, error));
  }

  private async fail({ from, info, to }: Copy, error: unknown): Promise<void> {
    const { exchange } = this;
    if (error instanceof Incomplete) throw error;
    const status = statusOfMember(error);
    // A client has removed it meanwhile.
    if (status === 404 && (await exchange.files.stat(from)) === null) return;
    if (status === 403) auditFile(exchange, { action: "copy", result: "refused" }, from, to);
    const href = exchange.urls.href(from, info.directory ?? false);
    if (this.isWhole)
      throw new Incomplete(
        status === 404 ? 409 : status,
        `${href} cannot be copied: ${(error as Error).message}`,
      );
    this.failures.push({ href, status });
  }
}

/** Where modes protect files, a copy has no bit that its original lacks on the storage. Zero: it has the mode of any new file. */
function modeOfCopy({ server }: Exchange, original: Info, to: Place): number {
  return server.node.aclMode(to.share) === "modes" ? (original.mode ?? 0) & 0o777 : 0;
}

/** Ends a copy that has to be whole. */
class Incomplete extends DavError {}

/** Returns the version that it has copied. */
async function copyFile(exchange: Exchange, from: Place, to: Place, there: Info | null): Promise<Info> {
  const target = there === null ? to : await exchange.targetOf({ place: to, info: there });
  let copied: Info = {};
  await reading(exchange, from, async (source, again) => {
    const upload = new Upload(exchange, target);
    try {
      // The quick way bears no change at all, not even that the file grows.
      const version = again ? await versionToSend(exchange, source) : null;
      await (version === null ? upload.copy(source, from) : upload.take(readerOf(source).range(version)));
      copied = (version ?? source).info;
      await upload.finish(there, modifiedOf(copied), {
        mode: modeOfCopy(exchange, copied, to),
        original: await originalOf(exchange, from, copied, to),
        // A file that another user has put there meanwhile would keep its own permissions.
        ...(movesPermissions(exchange, from, to) && { onlyNew: true }),
      });
    } catch (error) {
      upload.discard();
      throw error;
    }
  }).catch((error: unknown) => {
    // As any file that is in use: the rest of its directory is copied.
    throw error instanceof Changed ? new HoldfastError(ErrorCode.SHARING_VIOLATION, error.message) : error;
  });
  return copied;
}
