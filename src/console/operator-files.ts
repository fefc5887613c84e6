import { type AskedCluster, askAny } from "../admin/ask.js";
import { ownerNames, parseOwner } from "../admin/tree/owners.js";
import { changePermissions, makeOwnedDirectory, type PermissionChange } from "../admin/tree/permissions.js";
import { restore } from "../admin/tree/restore.js";
import { namedNotices } from "../admin/tree/restore-notices.js";
import { type Found, labelsOf, OperatorTree, type Watcher } from "../admin/tree/tree.js";
import { parsePath, type Session } from "../client/index.js";
import { octalMode, parseMode } from "../modes/mode-text.js";
import { shareKey } from "../wire/share-key.js";
import type { DirectoryListing, PermissionsView, TreeChanged } from "./picture.js";
import { ENTRIES_SHOWN, entryView } from "./share-files.js";

/** What the page does with an operator's rights to all files. Each request has a session of its own, so none lingers. */
export class OperatorFiles {
  constructor(
    private readonly cluster: AskedCluster,
    private readonly open: () => Promise<Session>,
  ) {}

  async withTree<T>(use: (tree: OperatorTree) => Promise<T>, watcher?: Watcher): Promise<T> {
    const session = await this.open();
    try {
      return await use(new OperatorTree(session, undefined, watcher));
    } finally {
      await session.close();
    }
  }

  /** The settings of the path's share. Empty for a console without an operator's certificate. */
  async settingsAt(path: string): Promise<{ readonly modes?: boolean; readonly snapshots?: string }> {
    if (path === "") return {};
    const key = shareKey(parsePath(path).share);
    const reply = await askAny(this.cluster, "ListShares", { stale: true }).catch(() => null);
    const settings = reply?.shares.find(({ name }) => shareKey(name) === key)?.settings ?? "{}";
    return JSON.parse(settings) as object;
  }

  list(path: string): Promise<DirectoryListing> {
    return this.withTree(async (tree) => {
      const directory = await tree.find(path);
      const found: Found[] = [];
      for await (const entry of tree.list(directory)) if (found.push(entry) > ENTRIES_SHOWN) break;
      const namesOf = await ownerNames(this.cluster, [directory, ...found].map(labelsOf));
      const viewOf = (entry: Found) => ({
        ...namesOf(labelsOf(entry)),
        mode: octalMode(labelsOf(entry).mode),
      });
      return {
        entries: found
          .slice(0, ENTRIES_SHOWN)
          .map((entry) => ({ ...entryView(entry.info), permissions: viewOf(entry) })),
        more: found.length > ENTRIES_SHOWN,
        permissions: viewOf(directory),
      };
    });
  }

  /** An empty field changes nothing, but a new directory gets its owner's primary group. */
  async parse({ owner, group, mode }: PermissionsView, isNew: boolean): Promise<PermissionChange> {
    return {
      ...(mode !== "" && { mode: parseMode(mode) }),
      ...(owner + group !== "" &&
        (await parseOwner(
          this.cluster,
          group || (isNew && !owner.includes(":")) ? `${owner}:${group}` : owner,
        ))),
    };
  }

  async change(
    path: string,
    typed: PermissionsView,
    isRecursive: boolean,
    watcher: Watcher,
  ): Promise<TreeChanged> {
    const wanted = await this.parse(typed, false);
    const { changed, links, skipped } = await this.withTree(
      (tree) => changePermissions(tree, path, wanted, isRecursive),
      watcher,
    );
    const warnings = links > 0 ? ["This symbolic link now lends the rights of its new owner."] : [];
    return { summary: `${changed} changed.`, skipped, warnings };
  }

  async mkdir(path: string, typed: PermissionsView): Promise<void> {
    const wanted = await this.parse(typed, true);
    await this.withTree((tree) => makeOwnedDirectory(tree, path, wanted));
  }

  restore(path: string, as: string, replace: boolean, watcher: Watcher): Promise<TreeChanged> {
    const options = { replace, ...(as !== "" && { as }) };
    return this.withTree(async (tree) => {
      const { restored, snapshot, kept, skipped, notices } = await restore(tree, path, options);
      return {
        summary: `${restored} restored from ${snapshot}; ${kept} already existed.`,
        skipped,
        warnings: await namedNotices(this.cluster, tree.session, notices),
      };
    }, watcher);
  }
}
