import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { Vfs, VfsFile } from "./api.js";
import type { NodeCore } from "./core.js";
import { msOf } from "./effects/attributes.js";
import { birthplace, makeAsIn } from "./effects/birth.js";
import { ensureEffectsFolder, removeTemporary, sessionOfStaged, stagedName } from "./effects/names.js";
import { attributesOf } from "./effects/put.js";
import { KernelGate } from "./kernel-gate.js";
import { EFFECTS_FOLDER } from "./paths.js";
import type { OwnedSession } from "./sessions.js";
import { StagedFile } from "./staged-file.js";

/**
 * Content that clients send ahead of the name that it is for. It lies on the share and in no log: the next owner of the
 * session goes on with the same file.
 */
export class Staging {
  private readonly open = new Map<string, Promise<StagedFile>>();
  private readonly folders = new Map<string, StagedFolder>();

  constructor(private readonly core: NodeCore) {}

  /** On stable storage when it resolves. `path`: where the content is to stand. */
  async write(session: OwnedSession, vfs: Vfs, piece: StagedPiece): Promise<void> {
    const name = stagedName(session.id, piece.staged);
    const key = `${piece.share}:${name}`;
    let staged = this.open.get(key);
    if (staged === undefined) {
      const { writeGate } = this.core;
      staged = openStaged(vfs, piece.path, name).then((file) => new StagedFile(file, writeGate));
      this.open.set(key, staged);
      // Tried anew with the next piece.
      staged.catch(() => this.open.delete(key));
    }
    session.staged = true;
    await (await staged).write(piece.offset, piece.data, () => this.core.admit(session));
  }

  /** The content of a file of the same share. Where the storage can, the two share their blocks. */
  async copy(
    session: OwnedSession,
    vfs: Vfs,
    { path, staged }: Pick<StagedPiece, "path" | "staged">,
    from: string,
  ): Promise<void> {
    const name = stagedName(session.id, staged);
    const made = birthplace(path, name);
    session.staged = true;
    await ensureEffectsFolder(vfs);
    // Of an earlier try.
    await removeTemporary(vfs, made);
    // The group and the access list are those of its new folder.
    await vfs.copy(from, made);
    await vfs.setAttributes(made, { readOnly: false });
    await vfs.rename(made, name);
  }

  /** Whole files of a folder that is to be made; on stable storage when it resolves. */
  async fill(
    session: OwnedSession,
    vfs: Vfs,
    { share, path, staged, files, wish }: StagedFiles,
  ): Promise<void> {
    const name = stagedName(session.id, staged);
    const key = `${share}:${name}`;
    let folder = this.folders.get(key);
    if (folder === undefined) {
      folder = { made: makeStagedFolder(vfs, path, name, wish.mode || 0o777), filling: new Set() };
      this.folders.set(key, folder);
      folder.made.catch(() => this.folders.delete(key));
    }
    session.staged = true;
    await folder.made;
    const admit = () => this.core.admit(session);
    const few = new KernelGate(OPEN_AT_ONCE);
    const write = (file: v1.StagedFile) =>
      few.run(admit, () => this.writeWhole(vfs, `${name}/${file.name}`, file, admit));
    const filling = Promise.all(files.map(write));
    folder.filling.add(filling);
    try {
      await filling;
    } finally {
      folder.filling.delete(filling);
    }
    // Each new file moves the time, and any message may be the last.
    const { modified } = wish;
    if (modified)
      await vfs.setAttributes(name, { modifiedMs: msOf(modified), modifiedTicks: modified.ticks ?? 0 });
    await vfs.syncDirectory(name);
  }

  private async writeWhole(vfs: Vfs, name: string, wish: v1.StagedFile, admit: () => void): Promise<void> {
    const { readGate, writeGate } = this.core;
    const file = await writeGate.run(admit, async () => {
      // It is there when the message comes again.
      const made = await vfs.create(name).catch((error: unknown) => {
        if (HoldfastError.from(error).code !== ErrorCode.OBJECT_NAME_COLLISION) throw error;
        return vfs.open(name, { write: true });
      });
      try {
        if (wish.content.length > 0) await made.write(0, wish.content);
        await made.setAttributes(attributesOf(wish, await made.stat()));
        return made;
      } catch (error) {
        await made.close();
        throw error;
      }
    });
    try {
      // It changes nothing, and may take the wider gate.
      await readGate.run(
        () => {},
        () => file.sync(),
      );
    } finally {
      await file.close();
    }
  }

  /** It gets its name now, or is given up: nothing more is written to it. */
  async end(session: OwnedSession, share: string, id: Uint8Array): Promise<string> {
    const name = stagedName(session.id, id);
    const staged = this.open.get(`${share}:${name}`);
    this.open.delete(`${share}:${name}`);
    if (staged !== undefined) await (await staged).close();
    const folder = this.folders.get(`${share}:${name}`);
    this.folders.delete(`${share}:${name}`);
    await Promise.allSettled([...(folder?.filling ?? [])]);
    return name;
  }

  /** Removes what a session has left that is over, or what all have left that `isOver` names. */
  async sweep(isOver: (sessionId: number) => Promise<boolean>): Promise<void> {
    for (const [share, vfs] of this.core.options.shares) {
      if ((await vfs.stat(EFFECTS_FOLDER)) === null) continue;
      for await (const names of vfs.names(EFFECTS_FOLDER))
        for (const name of names) {
          const sessionId = sessionOfStaged(name);
          if (sessionId === null || !(await isOver(sessionId))) continue;
          const path = `${EFFECTS_FOLDER}/${name}`;
          const staged = this.open.get(`${share}:${path}`);
          this.open.delete(`${share}:${path}`);
          await staged?.then((file) => file.close()).catch(() => undefined);
          this.folders.delete(`${share}:${path}`);
          await removeTemporary(vfs, path);
        }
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

/** Whole files for a new folder `path`. */
export interface StagedFiles {
  readonly share: string;
  readonly path: string;
  readonly staged: Uint8Array;
  readonly files: readonly v1.StagedFile[];
  readonly wish: v1.IStagedFolder;
}

interface StagedFolder {
  readonly made: Promise<void>;
  readonly filling: Set<Promise<unknown>>;
}

async function makeStagedFolder(vfs: Vfs, path: string, name: string, mode: number): Promise<void> {
  await ensureEffectsFolder(vfs);
  // The node has to fill it and move it.
  await makeAsIn(vfs, path, name, "folder", (mode & 0o777) | 0o700);
  await vfs.syncDirectory(EFFECTS_FOLDER);
}

async function openStaged(vfs: Vfs, path: string, name: string): Promise<VfsFile> {
  await ensureEffectsFolder(vfs);
  await makeAsIn(vfs, path, name, "file");
  const file = await vfs.open(name, { write: true });
  await vfs.syncDirectory(EFFECTS_FOLDER);
  return file;
}
