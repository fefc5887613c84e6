import { existsSync, readFileSync } from "node:fs";
import { mkdir, open } from "node:fs/promises";
import { dirname, join } from "node:path";
import { ErrorCode, HoldfastError, type NewFile, type Session, type SmallFile } from "../../client/index.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { duration, printable, size } from "../../wire/format.js";
import { isBelow } from "../../wire/paths.js";
import { printResponse } from "../document.js";
import { fetchFile, keepFile } from "./get.js";
import { type Entry, isGone, localEntries, remoteEntries } from "./entries.js";
import {
  DirectoryFinish,
  localDirectories,
  remoteDirectories,
  type TargetDirectories,
} from "./directories.js";
import { nameOf, pack, packs, SMALL, smallByDirectory } from "./packs.js";
import { sideBySide } from "./side-by-side.js";
import { inDirectory, type OnInterrupt, remote, withSession } from "./session.js";
import { progressOf } from "./transfer.js";

/** Where a tree goes, and how one thing of it gets there. */
interface Journey {
  readonly verb: "put" | "get";
  readonly from: string;
  readonly to: string;
  readonly entries: readonly Entry[];
  /** What stands at the target already. */
  readonly there: readonly Entry[];
  readonly folders: TargetDirectories;
  /** Makes a directory with its mode, but open to its owner. Answers the small files that came along; null: it was there. */
  makeDirectory(directory: Entry, small: readonly Entry[]): Promise<readonly Entry[] | null>;
  /** Copies small files of one directory together; answers those that came. */
  copyTogether?(directory: string, small: readonly Entry[]): Promise<readonly Entry[]>;
  /** `onBytes` hears how many bytes of the entry are through. */
  copy(entry: Entry, onBytes: (bytes: number) => void): Promise<void>;
  /** True if the source has it no more. */
  isGone(entry: Entry): Promise<boolean>;
}

/** `holdfast files put -r FOLDER share:/path`. */
export async function putTree(context: CliContext, local: string, target: string): Promise<number> {
  const to = inDirectory(remote(target), local);
  const entries = (await localEntries(context, local)).filter(({ path, link }) => {
    if (link) context.say(printable(`${join(local, path)} is not a regular file or directory: skipped`));
    return !link;
  });
  const deadlineMs = context.fileTimeoutMs;
  return withSession(context, async (session, onInterrupt) => {
    const directories = remoteDirectories(session, to, deadlineMs);
    return travel(context, onInterrupt, {
      verb: "put",
      from: local,
      to,
      entries,
      folders: directories,
      there: await thereAlready(session, to),
      makeDirectory: async ({ path, mode, modifiedMs }, small) => {
        // Where they cannot come with the directory they go side by side, after it.
        const along: Entry[] = [];
        const options = {
          files: contents(local, session.putsWhole ? small : [], along),
          mode,
          modifiedMs,
          deadlineMs,
        };
        return (await makeRemoteDirectory(session, directories.name(path), options)) ? along : null;
      },
      isGone: async ({ path }) => !existsSync(join(local, path)),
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
    if (isGone(error)) return [];
    throw error;
  }
}

/** Read one by one, as they are sent, and added to `sent`. One that has gone is left out. */
function* contents(local: string, files: readonly Entry[], sent: Entry[]): Generator<NewFile> {
  for (const file of files) {
    const { path, mode, modifiedMs } = file;
    let content: Buffer;
    try {
      content = readFileSync(join(local, path));
    } catch (error) {
      if (isGone(error)) continue;
      throw error;
    }
    sent.push(file);
    yield { name: nameOf(file), content, mode, modifiedMs };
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
    const entries = (await remoteEntries(session, from)).filter(({ path, link, folder }) => {
      if (link && folder)
        context.say(printable(`${from}/${path} is a symbolic link to a directory: skipped`));
      return !(link && folder);
    });
    await mkdir(dirname(to), { recursive: true });
    return travel(context, onInterrupt, {
      verb: "get",
      from,
      to,
      entries,
      folders: localDirectories(to),
      there: existsSync(`${to}/`) ? await localEntries(context, to) : [],
      makeDirectory: async ({ path, mode }) => {
        // Nodes of an earlier version tell no mode.
        const allowed = mode === 0 && !session.putsWhole ? 0o777 : (mode & 0o777) | 0o700;
        const made = await mkdir(join(to, path), { recursive: true, mode: allowed });
        return made === undefined ? null : [];
      },
      copyTogether: async (directory, small) => {
        const came = await session.readFiles(`${from}/${directory}`, small.map(nameOf), { deadlineMs });
        const here = small.filter((entry) => came.has(nameOf(entry)));
        for (const entry of here) await keepFile(join(to, entry.path), came.get(nameOf(entry)) as SmallFile);
        return here;
      },
      isGone: ({ path }) => session.stat(`${from}/${path}`).then(() => false, isGone),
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
  const { verb, from, to } = journey;
  const there = new Map(journey.there.map((entry) => [entry.path, entry]));
  // What is written through a link at the target lands outside the tree.
  const links = journey.entries.filter(
    (entry) => there.get(entry.path)?.link && !isSame(entry, there.get(entry.path)),
  );
  for (const { path } of links)
    context.say(printable(`${to}/${path} is a symbolic link: nothing is copied to it`));
  const entries = journey.entries.filter(
    ({ path }) => !links.some((link) => path === link.path || isBelow(path, link.path)),
  );
  const files = entries.filter((entry) => !entry.folder);
  const missing = files.filter((entry) => !isSame(entry, there.get(entry.path)));
  const total = missing.reduce((sum, entry) => sum + entry.bytes, 0);
  const progress = progressOf(context, from, total);
  onInterrupt(() => progress.end());
  const finish = new DirectoryFinish(
    context,
    journey.folders,
    entries.filter((entry) => entry.folder),
  );
  let through = 0;
  let gone = 0;
  try {
    const small = smallByDirectory(missing);
    const came = new Set<Entry>();
    const take = (entries: readonly Entry[]) => {
      for (const entry of entries) {
        came.add(entry);
        through += entry.bytes;
      }
      progress.at(through);
    };
    const directories = entries.filter(({ path, folder }) => folder && there.get(path)?.folder !== true);
    await finish.unlock(there, [...directories, ...missing]);
    for (const level of byDepth(directories))
      await sideBySide(
        level.map((directory) => ({
          folder: directory,
          ...pack(directory.path, small.get(directory.path) ?? []),
        })),
        async ({ folder, files }) => {
          const along = await journey.makeDirectory(folder, files);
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
      try {
        await journey.copy(entry, (bytes) => {
          through += bytes - ofThis;
          ofThis = bytes;
          progress.at(through);
        });
      } catch (error) {
        if (!isGone(error) || !(await journey.isGone(entry))) throw error;
        context.say(printable(`${from}/${entry.path} was removed meanwhile: skipped`));
        gone += 1;
      }
    });
  } catch (error) {
    progress.end();
    context.say(`interrupted after ${size(through)} of ${size(total)}; run the same command to resume`);
    await finish.lock().catch(() => undefined);
    throw error;
  }
  progress.end();
  await finish.finish();
  const done = { files: missing.length - gone, unchanged: files.length - missing.length, bytes: through };
  const tookMs = Math.round(performance.now() - beganMs);
  printResponse(
    context,
    { kind: "TreeTransfer", verb, from, to, ...done, tookMs },
    `${printable(from)} -> ${printable(to)}  ${done.files} files, ${size(through)} in ${duration(tookMs)}; ${done.unchanged} already existed`,
  );
  return links.length === 0 ? EXIT.ok : EXIT.degraded;
}

/** A directory needs the one above it. */
function byDepth(directories: readonly Entry[]): Entry[][] {
  const levels: Entry[][] = [];
  for (const directory of directories)
    (levels[directory.path === "" ? 0 : directory.path.split("/").length] ??= []).push(directory);
  return levels.filter((level) => level !== undefined);
}

function isSame(entry: Entry, there: Entry | undefined): boolean {
  return (
    !entry.folder &&
    there?.folder === false &&
    there.bytes === entry.bytes &&
    there.modifiedMs === entry.modifiedMs
  );
}

/** False: another program has made it meanwhile, without the files. */
async function makeRemoteDirectory(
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
