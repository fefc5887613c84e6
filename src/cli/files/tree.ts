import { existsSync, readFileSync } from "node:fs";
import { mkdir, open } from "node:fs/promises";
import { dirname, join } from "node:path";
import { ErrorCode, HoldfastError, type NewFile, type Session, type SmallFile } from "../../client/index.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { duration, size } from "../../wire/format.js";
import { printAnswer } from "../document.js";
import { fetchFile, keepFile } from "./get.js";
import { type Entry, localEntries, remoteEntries } from "./entries.js";
import { FolderFinish, localFolders, remoteFolders, type TargetFolders } from "./folders.js";
import { nameOf, pack, packs, SMALL, smallByFolder } from "./packs.js";
import { sideBySide } from "./side-by-side.js";
import { inFolder, type OnInterrupt, remote, withSession } from "./session.js";
import { progressOf } from "./transfer.js";

/** Where a tree goes, and how one thing of it gets there. */
interface Journey {
  readonly verb: "put" | "get";
  readonly from: string;
  readonly to: string;
  readonly entries: readonly Entry[];
  /** What stands at the target already. */
  readonly there: readonly Entry[];
  readonly folders: TargetFolders;
  /** Makes a folder with its mode, but open to its owner. Answers the small files that came along; null: it was there. */
  makeFolder(folder: Entry, small: readonly Entry[]): Promise<readonly Entry[] | null>;
  /** Copies small files of one folder together; answers those that came. */
  copyTogether?(folder: string, small: readonly Entry[]): Promise<readonly Entry[]>;
  /** `onBytes` hears how many bytes of the entry are through. */
  copy(entry: Entry, onBytes: (bytes: number) => void): Promise<void>;
}

/** `holdfast files put -r FOLDER share:/path`. */
export async function putTree(context: CliContext, local: string, target: string): Promise<number> {
  const to = inFolder(remote(target), local);
  const entries = await localEntries(context, local);
  const deadlineMs = context.fileTimeoutMs;
  return withSession(context, async (session, onInterrupt) => {
    const folders = remoteFolders(session, to, deadlineMs);
    return travel(context, onInterrupt, {
      verb: "put",
      from: local,
      to,
      entries,
      folders,
      there: await thereAlready(session, to),
      makeFolder: async ({ path, mode, modifiedMs }, small) => {
        // Where they cannot come with the folder they go side by side, after it.
        const along = session.putsWhole ? small : [];
        const options = { files: contents(local, along), mode, modifiedMs, deadlineMs };
        return (await makeRemoteFolder(session, folders.name(path), options)) ? along : null;
      },
      copy: async ({ path, bytes, mode, modifiedMs }, onProgress) => {
        const options = { deadlineMs, mode, modifiedMs, onProgress };
        const source = join(local, path);
        // In one go it is read sooner than another thread would be asked.
        if (bytes <= SMALL) {
          await session.writeFile(`${to}/${path}`, readFileSync(source), options);
          return;
        }
        const file = await open(source);
        try {
          await session.writeFile(`${to}/${path}`, file, options);
        } finally {
          await file.close();
        }
      },
    });
  });
}

async function thereAlready(session: Session, top: string): Promise<Entry[]> {
  try {
    return await remoteEntries(session, top);
  } catch (error) {
    if (error instanceof HoldfastError && error.code === ErrorCode.OBJECT_PATH_NOT_FOUND) return [];
    throw error;
  }
}

/** Read one by one, as they are sent. */
function* contents(local: string, files: readonly Entry[]): Generator<NewFile> {
  for (const file of files) {
    const { path, mode, modifiedMs } = file;
    yield { name: nameOf(file), content: readFileSync(join(local, path)), mode, modifiedMs };
  }
}

/** `holdfast files get -r share:/path [FOLDER]`. */
export async function getTree(context: CliContext, source: string, target: string): Promise<number> {
  // The share itself is named with a slash, which what lies below it brings along.
  const from = remote(source).replace(/\/+$/, "");
  const to =
    target === "." || target.endsWith("/") ? join(target, from.slice(from.lastIndexOf("/") + 1)) : target;
  const deadlineMs = context.fileTimeoutMs;
  return withSession(context, async (session, onInterrupt) => {
    const entries = await remoteEntries(session, from);
    await mkdir(dirname(to), { recursive: true });
    return travel(context, onInterrupt, {
      verb: "get",
      from,
      to,
      entries,
      folders: localFolders(to),
      there: existsSync(`${to}/`) ? await localEntries(context, to) : [],
      makeFolder: async ({ path, mode }) => {
        // Nodes of an earlier version tell no mode.
        const allowed = mode === 0 && !session.putsWhole ? 0o777 : (mode & 0o777) | 0o700;
        const made = await mkdir(join(to, path), { recursive: true, mode: allowed });
        return made === undefined ? null : [];
      },
      copyTogether: async (folder, small) => {
        const came = await session.readFiles(`${from}/${folder}`, small.map(nameOf), { deadlineMs });
        const here = small.filter((entry) => came.has(nameOf(entry)));
        for (const entry of here) await keepFile(join(to, entry.path), came.get(nameOf(entry)) as SmallFile);
        return here;
      },
      copy: ({ path }, onBytes) => {
        let bytes = 0;
        const begin = () => void (bytes = 0);
        const take = (piece: Uint8Array) => onBytes((bytes += piece.length));
        const file = { session, from: `${from}/${path}`, to: join(to, path) };
        return fetchFile(context, file, onInterrupt, { begin, take });
      },
    });
  });
}

/** Copies what is not there yet with the same size and time: so the same command goes on where one was broken off. */
async function travel(context: CliContext, onInterrupt: OnInterrupt, journey: Journey): Promise<number> {
  const beganMs = performance.now();
  const { verb, from, to, entries } = journey;
  const there = new Map(journey.there.map((entry) => [entry.path, entry]));
  const files = entries.filter((entry) => !entry.folder);
  const missing = files.filter((entry) => !isSame(entry, there.get(entry.path)));
  const total = missing.reduce((sum, entry) => sum + entry.bytes, 0);
  const progress = progressOf(context, from, total);
  onInterrupt(() => progress.end());
  const finish = new FolderFinish(
    context,
    journey.folders,
    entries.filter((entry) => entry.folder),
  );
  let through = 0;
  try {
    const small = smallByFolder(missing);
    const came = new Set<Entry>();
    const take = (entries: readonly Entry[]) => {
      for (const entry of entries) {
        came.add(entry);
        through += entry.bytes;
      }
      progress.at(through);
    };
    const folders = entries.filter(({ path, folder }) => folder && there.get(path)?.folder !== true);
    await finish.unlock(there, [...folders, ...missing]);
    for (const level of byDepth(folders))
      await sideBySide(
        level.map((folder) => ({ folder, ...pack(folder.path, small.get(folder.path) ?? []) })),
        async ({ folder, files }) => {
          const along = await journey.makeFolder(folder, files);
          if (along === null) return;
          finish.made(folder);
          take(along);
        },
      );
    if (journey.copyTogether)
      await sideBySide(packs(small), async ({ path, files }) =>
        take((await journey.copyTogether?.(path, files)) ?? []),
      );
    const left = missing.filter((entry) => !came.has(entry));
    await sideBySide(left, async (entry) => {
      let ofThis = 0;
      await journey.copy(entry, (bytes) => {
        through += bytes - ofThis;
        ofThis = bytes;
        progress.at(through);
      });
    });
  } catch (error) {
    progress.end();
    context.say(`interrupted after ${size(through)} of ${size(total)}; run the same command to resume`);
    await finish.lock().catch(() => undefined);
    throw error;
  }
  progress.end();
  await finish.finish();
  const done = { files: missing.length, unchanged: files.length - missing.length, bytes: through };
  const tookMs = Math.round(performance.now() - beganMs);
  printAnswer(
    context,
    { kind: "TreeTransfer", verb, from, to, ...done, tookMs },
    `${from} -> ${to}  ${done.files} files, ${size(through)} in ${duration(tookMs)}; ${done.unchanged} already existed`,
  );
  return EXIT.ok;
}

/** A folder needs the one above it. */
function byDepth(folders: readonly Entry[]): Entry[][] {
  const levels: Entry[][] = [];
  for (const folder of folders)
    (levels[folder.path === "" ? 0 : folder.path.split("/").length] ??= []).push(folder);
  return levels.filter((level) => level !== undefined);
}

function isSame(entry: Entry, there: Entry | undefined): boolean {
  return there?.folder === false && there.bytes === entry.bytes && there.modifiedMs === entry.modifiedMs;
}

/** False: another program has made it meanwhile, without the files. */
async function makeRemoteFolder(
  session: Session,
  path: string,
  options: Parameters<Session["mkdir"]>[1],
): Promise<boolean> {
  try {
    await session.mkdir(path, options);
    return true;
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== ErrorCode.OBJECT_NAME_COLLISION) throw error;
    if ((await session.stat(path)).directory !== true) throw error;
    return false;
  }
}
