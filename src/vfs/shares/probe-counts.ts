import { closing } from "../../runtime/closing.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Vfs, VfsFile } from "../api.js";
import { EFFECTS_DIRECTORY } from "../paths.js";

const DIGITS = 12;

/**
 * Each node's probe count, kept on the storage in the two ways on which the product relies: as the length of a file that is
 * looked up by name, and as bytes that are overwritten while writer and readers keep the file open. No other node opens the
 * first, and none opens the second again: an open refreshes what a cache knows.
 */
export class ProbeCounts {
  private readonly open = new Map<string, VfsFile>();

  async write(vfs: Vfs, node: string, count: number): Promise<void> {
    await closing(await openOwn(vfs, growing(node)), (file) => file.truncate(count));
    const digits = Buffer.from(`${count}`.padStart(DIGITS));
    await this.use(
      node,
      () => openOwn(vfs, overwritten(node)),
      (file) => file.write(0, digits),
    );
  }

  /** The lower of the two, as this host sees them; the length alone of a node that does not overwrite. */
  async read(vfs: Vfs, node: string, overwrites: boolean): Promise<number> {
    const length = (await vfs.stat(growing(node)))?.size ?? 0;
    if (!overwrites || length === 0) return length;
    // For writing, since NFS trusts its cache most while a file is open for that.
    const opening = () => vfs.open(overwritten(node), { write: true });
    const digits = await this.use(node, opening, (file) => file.read(0, DIGITS));
    return Math.min(length, Number(Buffer.from(digits).toString()) || 0);
  }

  /** Closes the descriptor of one node's file, or of all. */
  close(node?: string): void {
    for (const [name, file] of this.open) {
      if (node !== undefined && name !== node) continue;
      this.open.delete(name);
      file.close().catch(() => undefined);
    }
  }

  private async use<T>(
    node: string,
    opening: () => Promise<VfsFile>,
    use: (file: VfsFile) => Promise<T>,
  ): Promise<T> {
    const file = this.open.get(node) ?? (await opening());
    // Out of the table meanwhile: a descriptor that is closed under a call may be another file's by then.
    this.open.delete(node);
    try {
      const result = await use(file);
      // A file that was removed would count in vain.
      if ((await file.stat()).linkCount === 0) await file.close();
      else this.open.set(node, file);
      return result;
    } catch (error) {
      file.close().catch(() => undefined);
      throw error;
    }
  }
}

/** Opens a file of this node's own, which is made when it is not there. */
export function openOwn(vfs: Vfs, path: string): Promise<VfsFile> {
  return vfs.open(path, { write: true }).catch((error: unknown) => {
    if (HoldfastError.from(error).code === ErrorCode.OBJECT_NAME_NOT_FOUND) return vfs.create(path);
    throw error;
  });
}

function growing(node: string): string {
  return `${EFFECTS_DIRECTORY}/looks-${node}`;
}

function overwritten(node: string): string {
  return `${EFFECTS_DIRECTORY}/bytes-${node}`;
}
