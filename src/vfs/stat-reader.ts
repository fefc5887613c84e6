/**
 * A stat together with the extended attributes of its file. Those that decide permissions are read through a descriptor that pins
 * the inode: by name, a rename between two system calls would give one file the owner or the ACL of another.
 */
import type { BigIntStats } from "node:fs";
import { lstat } from "node:fs/promises";
import { realClock } from "../runtime/clock.js";
import { copyOf } from "../wire/copy.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { PosixLabels, StatOptions, VfsStat } from "./api.js";
import { AttributeCache } from "./attribute-cache.js";
import { extendedAttributes } from "./extended-attributes.js";
import { type DosInfo, type InodeMetadata, NO_DOS_INFO, withDosInfo } from "./metadata.js";
import { openFd, PIN_FLAGS, PINS_MAX, statFd, withFd } from "./posix-calls.js";
import { isGone, placeOf } from "./posix-errors.js";
import { readLabels, withPosix } from "./posix-labels.js";
import { toVfsStat } from "./posix-stat.js";
import { checkKind } from "./posix-walk.js";
import type { Mount } from "./shares/mounts.js";

interface Attributes {
  readonly dosInfo: DosInfo;
  readonly labels: PosixLabels;
}

/** What the kernel has said of a file, and what the share shows of it. */
export interface Described {
  readonly stats: BigIntStats;
  readonly stat: VfsStat;
}

const NONE: Attributes = { dosInfo: NO_DOS_INFO, labels: {} };

export class StatReader {
  /** GlusterFS keeps a ctime of its own, which a change of an extended attribute does not raise. */
  readonly ctimeMissesAttributes: boolean;
  private readonly cache: AttributeCache<Attributes> | null;

  constructor(
    private readonly metadata: InodeMetadata | null,
    private readonly device: bigint,
    mount: Mount | null,
  ) {
    this.ctimeMissesAttributes = mount?.type === "fuse.glusterfs";
    this.cache = this.ctimeMissesAttributes ? null : new AttributeCache(realClock);
  }

  /** `name` is the one by which system calls reach `path`. Throws unless the share serves the file. */
  async read(name: string, path: string, options: StatOptions = {}): Promise<Described> {
    const { metadata, cache } = this;
    if (metadata === null || options.bare || !(options.posix || options.withDescriptor)) {
      const stats = await lstat(name, { bigint: true });
      checkKind(stats, this.device, placeOf(path), options.posix);
      const dosInfo = metadata === null || options.bare ? NO_DOS_INFO : await metadata.readLater(name);
      return described(stats, { dosInfo, labels: {} }, path, options);
    }
    // It is an open directory.
    if (name.endsWith("/."))
      return this.readPinned(metadata, name, await lstat(name, { bigint: true }), path, options);
    if (!options.withDescriptor && cache?.has(path)) {
      const stats = await lstat(name, { bigint: true });
      checkKind(stats, this.device, placeOf(path), options.posix);
      const cached = cache.get(path, stats);
      if (cached !== undefined) return described(stats, cached, path, options);
    }
    for (let tries = 0; tries < PINS_MAX; tries++) {
      const found = await withFd(openFd(name, PIN_FLAGS), (fd) =>
        statFd(fd)
          .then((stats) => this.readPinned(metadata, `/proc/self/fd/${fd}`, stats, path, options))
          .catch((error: unknown) => (isGone(error) ? null : Promise.reject(error))),
      );
      if (found !== null) return found;
    }
    throw new HoldfastError(ErrorCode.SHARE_UNAVAILABLE, `${placeOf(path)} is replaced again and again`, {
      retryAfterMs: 1,
    });
  }

  private async readPinned(
    metadata: InodeMetadata,
    name: string,
    stats: BigIntStats,
    path: string,
    options: StatOptions,
  ): Promise<Described> {
    checkKind(stats, this.device, placeOf(path), options.posix);
    const isSpecial = !stats.isFile() && !stats.isDirectory();
    const [attributes, descriptor] = await Promise.all([
      isSpecial ? NONE : this.attributesOf(metadata, name, stats, path, options),
      options.withDescriptor && !isSpecial ? metadata.readDescriptor(name, "pinned").catch(orUnread) : null,
    ]);
    const { stat } = described(stats, attributes, path, options);
    return {
      stats,
      stat: options.withDescriptor && descriptor !== undefined ? copyOf(stat, { descriptor }) : stat,
    };
  }

  private async attributesOf(
    metadata: InodeMetadata,
    name: string,
    stats: BigIntStats,
    path: string,
    { posix, forPermissions }: StatOptions,
  ): Promise<Attributes> {
    if (!posix) return { dosInfo: await metadata.readLater(name, "pinned"), labels: {} };
    const cached = this.cache?.get(path, stats);
    if (cached !== undefined) return cached;
    const store = this.cache?.prepare(path, stats);
    const system = await extendedAttributes();
    const [dosInfo, labels] = await Promise.all([
      forPermissions && stats.isDirectory() && !store ? NO_DOS_INFO : metadata.readLater(name, "pinned"),
      readLabels(system, name),
    ]);
    store?.({ dosInfo, labels });
    return { dosInfo, labels };
  }
}

function described(
  stats: BigIntStats,
  { dosInfo, labels }: Attributes,
  path: string,
  { posix }: StatOptions,
): Described {
  const stat = withDosInfo(toVfsStat(stats), dosInfo);
  return { stats, stat: posix ? withPosix(stat, stats, labels, path === "") : stat };
}

/** A caller that needs the descriptor asks again, and gets the error. */
function orUnread(error: unknown): undefined {
  if (isGone(error)) throw error;
}
