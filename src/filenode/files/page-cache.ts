import { type CoordinatorClient, EventKind } from "../../coordinator/api.js";
import type { Runtime } from "../../runtime/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import { access } from "../../wire/access.js";
import type { v1 } from "../../wire/index.js";
import type { CachedReads, VfsFile } from "../../vfs/api.js";

/** What the page cache needs of its file node. */
interface Host {
  readonly options: { readonly coordinator: CoordinatorClient; readonly runtime: Runtime };
}

/** What is known of one file's pages on this host. */
interface Pages {
  /** A client may have written to the file since they were dropped. That stays so: it may again at any time. */
  shared: boolean;
  /** Size and time of the file when they were dropped. */
  version: string;
}

/** A file that is read. */
export interface ReadFile {
  readonly share: string;
  readonly fileId: string;
  /** The reader's share mode keeps all writers out. */
  readonly deniesWrite: boolean;
  /** Of the reader's handle, which the state may not know yet. */
  readonly grantedAccess?: number | null | undefined;
}

const FILES_MAX = 65_536;
/** A read does not wait for an election: it goes to the storage instead. */
const BARRIER_MS = 100;

/**
 * Decides which reads may come from the page cache, on storage that does not keep it coherent. They may while no client has
 * opened the file for writing. Such an open is committed before its first write, so a linearizable query that begins after the
 * read came in tells of it. All other reads bypass the cache.
 *
 * Writers at this node count too: ceph-fuse may fill the pages of a growing file with misplaced bytes (see `readsWithinSize`).
 */
export class PageCache {
  private readonly files = new BoundedMap<string, Pages>(FILES_MAX);
  /** By descriptor. Null: it was read once. */
  private readonly readers = new WeakMap<CachedReads, Promise<Pages | null> | null>();

  constructor(private readonly core: Host) {}

  read(file: VfsFile, of: ReadFile, offset: number, length: number): Promise<Uint8Array> {
    const { cached } = file;
    return cached && !mayWrite(of)
      ? this.readCached(file, cached, of, offset, length)
      : file.read(offset, length);
  }

  private async readCached(
    file: VfsFile,
    cached: CachedReads,
    of: ReadFile,
    offset: number,
    length: number,
  ): Promise<Uint8Array> {
    const pages = await this.pagesOf(file, cached, of);
    if (!pages || !this.isPrivate(of, pages)) return file.read(offset, length);
    const [data, isCurrent] = await Promise.all([
      cached.read(offset, length).catch(() => null),
      of.deniesWrite || this.caughtUp(),
    ]);
    return data !== null && isCurrent && this.isPrivate(of, pages) ? data : file.read(offset, length);
  }

  /** Applies an event of the state. */
  heard({ kind, handle, effect }: v1.IEvent): void {
    if (this.files.size === 0) return;
    if (kind === EventKind.sessionMoved || kind === EventKind.handleMoved) this.forget();
    else if (handle && mayWrite(handle)) this.share(handle);
    // An operation by path may write in place, and no handle tells of it.
    else if (effect && !effect.handleId?.length) this.share(effect);
  }

  /** Events were missed, or handles have changed nodes. */
  forget(): void {
    this.files.clear();
  }

  /** Null: this descriptor does not use the cache. Most are read once, and for those it costs more than it saves. */
  private async pagesOf(file: VfsFile, cached: CachedReads, of: ReadFile): Promise<Pages | null> {
    const known = this.readers.get(cached);
    if (known === undefined) {
      this.readers.set(cached, null);
      return null;
    }
    if (known !== null) {
      const pages = await known;
      if (pages === null || pages === this.files.get(keyOf(of))) return pages;
      if (this.readers.get(cached) !== known) return null;
    }
    const checked = this.check(file, cached, of).catch(() => null);
    this.readers.set(cached, checked);
    return checked;
  }

  private async check(file: VfsFile, cached: CachedReads, of: ReadFile): Promise<Pages | null> {
    const key = keyOf(of);
    // In the table before the query: no event gets lost in between.
    const pages = this.files.get(key) ?? { shared: false, version: "" };
    this.files.renew(key, pages);
    if (pages.shared) return pages;
    const { error, handles, effects } = await this.query({ file: { share: of.share, path: of.fileId } });
    if (error || effects?.length) return null;
    if (handles?.some(mayWrite)) {
      pages.shared = true;
      return pages;
    }
    // Programs outside the cluster are noticed at the next open, as on NFS.
    const { size, modifiedMs, modifiedTicks } = await file.stat();
    const version = `${size} ${modifiedMs} ${modifiedTicks}`;
    if (pages.version !== version) await cached.drop();
    pages.version = version;
    return pages;
  }

  private isPrivate(of: ReadFile, pages: Pages): boolean {
    return !pages.shared && this.files.get(keyOf(of)) === pages;
  }

  private share(of: Named): void {
    const pages = this.files.get(keyOf(of));
    if (pages !== undefined) pages.shared = true;
  }

  /** True once this node has heard of everything that was committed when it was asked. */
  private async caughtUp(): Promise<boolean> {
    return !(await this.query({ cluster: {} })).error;
  }

  private query(query: v1.IStateQuery): Promise<v1.IStateAnswer> {
    const { coordinator, runtime } = this.core.options;
    return coordinator.query(query, runtime.clock.monotonicMs() + BARRIER_MS);
  }
}

function mayWrite({ grantedAccess }: Pick<ReadFile, "grantedAccess">): boolean {
  return ((grantedAccess ?? 0) & (access.writeData | access.appendData)) !== 0;
}

interface Named {
  readonly share?: string | null;
  readonly fileId?: string | null;
}

function keyOf({ share, fileId }: Named): string {
  return `${share}\0${fileId}`;
}
