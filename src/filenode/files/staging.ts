import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { SharedRuns } from "../../runtime/shared-runs.js";
import type { Vfs } from "../../vfs/api.js";
import { msOf } from "../effects/attributes.js";
import { temporaryPathBeside, makeAsIn } from "../effects/birth.js";
import {
  ensureEffectsDirectory,
  removeTemporary,
  sessionOfStaged,
  stagedName,
  statIfThere,
} from "../../vfs/names.js";
import { attributesOf } from "../effects/put.js";
import {
  allWorkspaces,
  counterparts,
  inWorkspace,
  type KnownWorkspaces,
  type Workspace,
  workspaceAt,
} from "../effects/workspace.js";
import { interceptVfs } from "../../vfs/intercept.js";
import { KernelGate } from "../../vfs/kernel-gate.js";
import { EFFECTS_DIRECTORY } from "../../vfs/paths.js";
import type { OwnedSession } from "../sessions/sessions.js";
import { StagedFile } from "./staged-file.js";

/** What staging needs of its file node. */
interface Host {
  readonly options: {
    readonly shares: ReadonlyMap<string, Vfs>;
    readonly untilActive?: (share: string) => Promise<void>;
  };
  workspacesIn(share: string): KnownWorkspaces;
  writeGateOf(share: string): KernelGate;
  assertOwner(session: OwnedSession): void;
}

/**
 * Content that clients upload before it gets its name. It is on the share and not in the log: the session's
 * next owner continues with the same file.
 */
export class Staging {
  private readonly open = new Map<string, Promise<StagedFile>>();
  private readonly directories = new Map<string, StagedDirectory>();
  /** By session: the workspaces below the roots in which it has staged something at this node. */
  private readonly visited = new Map<number, Map<string, Place>>();
  /** By share: inherited sessions that have ended, and wait for the next sweep. */
  private readonly unswept = new Map<string, Set<number>>();
  /** By share: what a session that has moved here has staged in the directories of other nodes. */
  private readonly inherited = new WeakMap<OwnedSession, Map<string, readonly string[]>>();
  private readonly sweeps = new SharedRuns();

  constructor(private readonly core: Host) {}

  /** On stable storage when it resolves. `path`: where the content will be. */
  async write(session: OwnedSession, vfs: Vfs, piece: StagedPiece): Promise<void> {
    const name = stagedName(session.id, piece.staged);
    const key = `${piece.share}:${name}`;
    let staged = this.open.get(key);
    if (staged === undefined) {
      const writeGate = this.core.writeGateOf(piece.share);
      const opened = this.inWorkspace(session, vfs, piece, (there) =>
        makeStagedFile(there, piece.path, name),
      ).then((there) => there.open(name, { write: true }));
      staged = opened.then((file) => new StagedFile(file, writeGate));
      this.open.set(key, staged);
      // Tried again with the next piece.
      staged.catch(() => this.open.delete(key));
    }
    (session.stagedIn ??= new Set()).add(piece.share);
    await (await staged).write(piece.offset, piece.data, () => this.core.assertOwner(session));
  }

  /** The content of a file of the same share. Where the storage can, the two share their blocks. */
  async copy(
    session: OwnedSession,
    vfs: Vfs,
    { share, path, staged }: Destination,
    from: { readonly path: string; readonly fileId: string },
    mode?: number,
  ): Promise<void> {
    const name = stagedName(session.id, staged);
    const made = temporaryPathBeside(path, name);
    (session.stagedIn ??= new Set()).add(share);
    const owned = this.whileOwned(session, vfs);
    await ensureEffectsDirectory(owned);
    // Of an earlier try.
    await removeTemporary(owned, made);
    // The group and the access list are those of its new directory.
    await owned.copy(from.path, made, from.fileId);
    await owned.setAttributes(made, { readOnly: false, ...(mode !== undefined && { mode }) });
    try {
      await this.inWorkspace(session, vfs, { share, path, staged }, (there) => there.rename(made, name));
    } catch (error) {
      await removeTemporary(owned, made).catch(() => undefined);
      throw error;
    }
  }

  /** Whole files of a directory that is to be made; on stable storage when it resolves. */
  async fill(
    session: OwnedSession,
    vfs: Vfs,
    { share, path, staged, files, requested }: StagedFiles,
  ): Promise<void> {
    const name = stagedName(session.id, staged);
    const key = `${share}:${name}`;
    let directory = this.directories.get(key);
    if (directory === undefined) {
      const make = (there: Vfs) => makeStagedDirectory(there, path, name, requested.mode || 0o777);
      directory = { made: this.inWorkspace(session, vfs, { share, path, staged }, make), filling: new Set() };
      this.directories.set(key, directory);
      directory.made.catch(() => this.directories.delete(key));
    }
    (session.stagedIn ??= new Set()).add(share);
    const there = this.whileOwned(session, await directory.made);
    const admit = () => this.core.assertOwner(session);
    const few = new KernelGate(OPEN_AT_ONCE);
    const write = (file: v1.StagedFile) =>
      few.run(admit, () => this.writeWhole(share, there, `${name}/${file.name}`, file, admit));
    const filling = Promise.all(files.map(write));
    directory.filling.add(filling);
    try {
      await filling;
    } finally {
      directory.filling.delete(filling);
    }
    // Each new file moves the time, and any message may be the last.
    const { modified } = requested;
    if (modified)
      await there.setAttributes(name, { modifiedMs: msOf(modified), modifiedTicks: modified.ticks ?? 0 });
    await there.syncDirectory(name);
  }

  /** The next owner stages under the same names, so a step that comes after a stall of the storage would replace its content. */
  private whileOwned(session: OwnedSession, vfs: Vfs): Vfs {
    return interceptVfs(vfs, async ({ kind }, run) => {
      if (kind === "change") this.core.assertOwner(session);
      return run();
    });
  }

  /** Resolves with the share as that workspace sees it. It outlives the call, and so checks no ownership. */
  private async inWorkspace(
    session: OwnedSession,
    vfs: Vfs,
    { share, path, staged }: Destination,
    make: (there: Vfs) => Promise<void>,
  ): Promise<Vfs> {
    const known = this.core.workspacesIn(share);
    const input = stagedName(session.id, staged);
    const elsewhere = await this.stagedElsewhere(session, share, workspaceAt(vfs, known.home));
    const work = {
      path,
      names: [],
      input,
      isNew: false,
      inherited: elsewhere.includes(input) ? [input] : [],
    };
    return inWorkspace(this.whileOwned(session, vfs), work, known, async ({ top, vfs: owned }) => {
      const there = workspaceAt(vfs, top).vfs;
      if (top !== "") {
        const places = this.visited.get(session.id) ?? new Map<string, Place>();
        this.visited.set(session.id, places.set(`${share}:${top}`, { share, vfs: there }));
      }
      await make(owned);
      return there;
    });
  }

  /** Listed once: a session that has moved must not depend on the other hosts for good. */
  private async stagedElsewhere(
    session: OwnedSession,
    share: string,
    home: Workspace,
  ): Promise<readonly string[]> {
    if (!session.record.previousOwner) return [];
    const byShare = this.inherited.get(session) ?? new Map<string, readonly string[]>();
    this.inherited.set(session, byShare);
    // A change of home makes the former one another node's.
    const key = `${share}:${home.top}`;
    const listed = byShare.get(key);
    if (listed !== undefined) return listed;
    const paths: string[] = [];
    for (const { vfs } of await counterparts(home))
      for await (const names of vfs.names(EFFECTS_DIRECTORY))
        for (const name of names)
          if (sessionOfStaged(name) === session.id) paths.push(`${EFFECTS_DIRECTORY}/${name}`);
    byShare.set(key, paths);
    return paths;
  }

  private async writeWhole(
    share: string,
    vfs: Vfs,
    name: string,
    requested: v1.StagedFile,
    admit: () => void,
  ): Promise<void> {
    const file = await this.core.writeGateOf(share).run(admit, async () => {
      // It is there when the message comes again.
      const made = await vfs.create(name).catch((error: unknown) => {
        if (HoldfastError.from(error).code !== ErrorCode.OBJECT_NAME_COLLISION) throw error;
        return vfs.open(name, { write: true });
      });
      try {
        if (requested.content.length > 0) await made.write(0, requested.content);
        await made.setAttributes(attributesOf(requested, await made.stat()));
        return made;
      } catch (error) {
        await made.close();
        throw error;
      }
    });
    try {
      // It changes nothing, and needs no place among the writes.
      await file.sync();
    } finally {
      await file.close();
    }
  }

  /** It gets its name now, or is discarded: nothing more is written to it. */
  async end(session: OwnedSession, share: string, id: Uint8Array): Promise<string> {
    const name = stagedName(session.id, id);
    const staged = this.open.get(`${share}:${name}`);
    this.open.delete(`${share}:${name}`);
    if (staged !== undefined) await (await staged).close();
    const directory = this.directories.get(`${share}:${name}`);
    this.directories.delete(`${share}:${name}`);
    await Promise.allSettled([...(directory?.filling ?? [])]);
    return name;
  }

  /** Removes what a session has left. Only of one that came from another node is it unknown in which workspaces. */
  async sessionEnded({ id, stagedIn, record }: OwnedSession): Promise<void> {
    const isOver = async (sessionId: number) => sessionId === id;
    const visited = [...(this.visited.get(id)?.values() ?? [])];
    this.visited.delete(id);
    if (stagedIn === null && !record.previousOwner) return;
    // Side by side: a share that hangs or fails must not keep the others full.
    const sweeps = [...this.core.options.shares].map(async ([share, vfs]) => {
      if (record.previousOwner) return this.sweepInherited(share, id);
      if (!stagedIn?.has(share)) return;
      await this.sweepIn({ share, vfs }, isOver);
      for (const place of visited) if (place.share === share) await this.sweepIn(place, isOver);
    });
    await Promise.all(sweeps);
  }

  /** After a failover the sessions of all SMB clients end at once. Those that end during a sweep share the next. */
  private sweepInherited(share: string, sessionId: number): Promise<void> {
    const ended = (this.unswept.get(share) ?? new Set()).add(sessionId);
    this.unswept.set(share, ended);
    return this.sweeps.run(share, async () => {
      const { untilActive } = this.core.options;
      if (untilActive) await untilActive(share);
      this.unswept.delete(share);
      return this.sweep(share, async (id) => ended.has(id));
    });
  }

  /** Removes from a share what the sessions have left that `isOver` names. */
  async sweep(share: string, isOver: (sessionId: number) => Promise<boolean>): Promise<void> {
    const root = this.core.options.shares.get(share);
    if (root === undefined) return;
    for (const { vfs } of await allWorkspaces(root)) await this.sweepIn({ share, vfs }, isOver);
    for (const id of this.visited.keys()) if (await isOver(id)) this.visited.delete(id);
  }

  private async sweepIn(
    { share, vfs }: Place,
    isOver: (sessionId: number) => Promise<boolean>,
  ): Promise<void> {
    if ((await statIfThere(vfs, EFFECTS_DIRECTORY)) === null) return;
    for await (const names of vfs.names(EFFECTS_DIRECTORY))
      for (const name of names) {
        const sessionId = sessionOfStaged(name);
        if (sessionId === null || !(await isOver(sessionId))) continue;
        const path = `${EFFECTS_DIRECTORY}/${name}`;
        const staged = this.open.get(`${share}:${path}`);
        this.open.delete(`${share}:${path}`);
        await staged?.then((file) => file.close()).catch(() => undefined);
        this.directories.delete(`${share}:${path}`);
        await removeTemporary(vfs, path);
      }
  }
}

/** Files of one message that are open at once. */
const OPEN_AT_ONCE = 16;

/** One piece as a client sends it. */
export interface StagedPiece {
  readonly share: string;
  readonly path: string;
  readonly staged: Uint8Array;
  readonly offset: number;
  readonly data: Uint8Array;
}

type Destination = Pick<StagedPiece, "share" | "path" | "staged">;

/** A workspace of a share. */
interface Place {
  readonly share: string;
  readonly vfs: Vfs;
}

/** Whole files for a new directory `path`. */
export interface StagedFiles {
  readonly share: string;
  readonly path: string;
  readonly staged: Uint8Array;
  readonly files: readonly v1.StagedFile[];
  readonly requested: v1.IStagedFolder;
}

interface StagedDirectory {
  /** Resolves with the share as its workspace sees it. */
  readonly made: Promise<Vfs>;
  readonly filling: Set<Promise<unknown>>;
}

async function makeStagedDirectory(vfs: Vfs, path: string, name: string, mode: number): Promise<void> {
  await ensureEffectsDirectory(vfs);
  // The node has to fill it and move it.
  await makeAsIn(vfs, path, name, "directory", (mode & 0o777) | 0o700);
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
}

async function makeStagedFile(vfs: Vfs, path: string, name: string): Promise<void> {
  await ensureEffectsDirectory(vfs);
  await makeAsIn(vfs, path, name, "file");
  await vfs.syncDirectory(EFFECTS_DIRECTORY);
}
