/**
 * With modes, a symbolic link is followed only as far as its owner's rights go. The links that an earlier release or an NFS server
 * has made were followed without that rule, and are known by their inode records. This names those that the rule has closed.
 */
import { withoutGroups } from "../../filenode/link-owners.js";
import { ModePermissions } from "../../filenode/modes.js";
import type { Credentials } from "../../modes/rules.js";
import type { Runtime } from "../../runtime/api.js";
import { closing } from "../../runtime/closing.js";
import type { Vfs } from "../../vfs/api.js";
import { hasInodeRecords, LINKS_CHECKED, readInodeRecord } from "../../vfs/inode-records.js";
import { ABSENT, unless } from "../../vfs/names.js";
import { openShare } from "../../vfs/open-share.js";
import { access } from "../../wire/access.js";
import { type Condition, shareCondition } from "../../wire/conditions.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { printable } from "../../wire/format.js";
import type { Share } from "./share-catalog.js";

const LOOK_EVERY_MS = 10_000;
const NAMES_SHOWN = 3;
/** A walk ends when it has found so many, and starts again once they are repaired. */
const LINKS_MAX = 1_000;
const POSIX = { posix: true } as const;
const NEXT =
  "give the owner a user with its groups, give the link to root with holdfast files chown, or remove it";

interface Watched {
  readonly share: Share;
  closed: string[];
  /** Infinite while a look runs, and when nothing is left to look for. */
  dueMs: number;
}

export class LinkWatch {
  private readonly watched = new Map<string, Watched>();

  constructor(
    private readonly runtime: Pick<Runtime, "clock" | "log" | "random">,
    private readonly idsOf: (uid: number) => Credentials | undefined,
    private readonly isStopped: () => boolean,
  ) {}

  /** Call it when the share's storage is there. */
  begin(share: Share): void {
    if (!share.modes || !share.followSymlinks) return void this.watched.delete(share.name);
    const watched = { share, closed: [], dueMs: 0 };
    this.watched.set(share.name, watched);
    void this.look(watched);
  }

  /** What the last look has found, which is repeated while a link is closed. */
  conditions(shares: readonly Share[]): Condition[] {
    return shares.flatMap(({ name }) => {
      const watched = this.watched.get(name);
      if (watched === undefined) return [];
      if (watched.dueMs <= this.runtime.clock.monotonicMs()) void this.look(watched);
      const { closed } = watched;
      if (closed.length === 0) return [];
      const shown = closed.slice(0, NAMES_SHOWN).map((path) => printable(`/${path}`));
      const more =
        closed.length > NAMES_SHOWN ? ` and ${closed.length - NAMES_SHOWN} more, which the log names` : "";
      const detail = `symbolic links are no longer followed, because their owners may not read their targets: ${shown.join(", ")}${more}`;
      return [shareCondition("LINKS_NOT_FOLLOWED", name, detail, NEXT)];
    });
  }

  private async look(watched: Watched): Promise<void> {
    const { clock, log, random } = this.runtime;
    const { share } = watched;
    watched.dueMs = Number.POSITIVE_INFINITY;
    try {
      await closing(await openShare(share, random), async (vfs) => {
        const still = [];
        for (const path of watched.closed) if (await this.isClosed(vfs, path)) still.push(path);
        watched.closed = still;
        if (still.length > 0 || !(await hasInodeRecords(vfs)) || (await vfs.stat(LINKS_CHECKED))) return;
        await this.walk(vfs, "", watched);
        if (watched.closed.length > 0 || this.isOver(watched)) return;
        await unless(
          ErrorCode.OBJECT_NAME_COLLISION,
          vfs.create(LINKS_CHECKED).then((file) => file.close()),
        );
      });
      if (watched.closed.length === 0) return;
    } catch (error) {
      log.debug({ share: share.name, error: String(error) }, "the symbolic links could not be checked");
    }
    watched.dueMs = clock.monotonicMs() + LOOK_EVERY_MS;
  }

  private isOver(watched: Watched): boolean {
    return this.isStopped() || this.watched.get(watched.share.name) !== watched;
  }

  private async walk(vfs: Vfs, directory: string, watched: Watched): Promise<void> {
    const below: string[] = [];
    for await (const names of vfs.names(directory, POSIX))
      for (const [i, stat] of (await vfs.statAll(directory, names, POSIX)).entries()) {
        if (this.isOver(watched) || watched.closed.length === LINKS_MAX) return;
        const path = `${directory}${directory === "" ? "" : "/"}${names[i]}`;
        if (stat?.directory) below.push(path);
        if (!stat?.posix?.symlink || !(await this.isClosed(vfs, path))) continue;
        watched.closed.push(path);
        this.runtime.log.warn(
          { share: watched.share.name, path, uid: stat.posix.uid, next: NEXT },
          "a symbolic link is no longer followed, because its owner may not read its target",
        );
      }
    for (const path of below) await this.walk(vfs, path, watched).catch(unlessUnreachable);
  }

  private async isClosed(vfs: Vfs, path: string): Promise<boolean> {
    try {
      const own = await vfs.stat(path, POSIX);
      if (!own || (await readInodeRecord(vfs, own.fileId)).uid === undefined) return false;
      const { link, directory = false } = (await vfs.stat(path)) ?? {};
      if (!link) return false;
      const context = {
        newFileMode: undefined,
        credentialsOf: (uid: number) => this.idsOf(uid) ?? withoutGroups(uid),
      };
      for (const uid of link.owners ?? []) {
        const owner = new ModePermissions(context.credentialsOf(uid), vfs, context);
        if (!(await owner.reaches(link.target))) return true;
        if (!((await owner.rightsTo({ path: link.target, directory })) & access.readData)) return true;
      }
      return false;
    } catch (error) {
      return unlessUnreachable(error);
    }
  }
}

/** Passes over what a client has removed meanwhile, and what is closed to the node. */
function unlessUnreachable(error: unknown): false {
  const { code } = HoldfastError.from(error);
  if (ABSENT.has(code) || code === ErrorCode.ACCESS_DENIED) return false;
  throw error;
}
