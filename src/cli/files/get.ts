import { stat as statLocal } from "node:fs/promises";
import { basename, join } from "node:path";
import { ErrorCode, HoldfastError, type Session, type SmallFile } from "../../client/index.js";
import type { v1 } from "../../client/index.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { num } from "../../wire/format.js";
import { doneWith } from "../../wire/piece.js";
import { remoteEntry } from "./entries.js";
import { type LocalFile, openLocalFile } from "./local-file.js";
import { type OnInterrupt, READER_AWAY_MS, remote, withSession } from "./session.js";
import { Meter, progressOf, report } from "./transfer.js";
import { errnoOf } from "../../wire/errno.js";

/** A file that is rewritten again and again is given up after so many looks. */
const TRIES_MAX = 5;

/** `holdfast files get share:/path [LOCAL]`: the file appears under its name only when it is whole. */
export async function get(context: CliContext, source: string, local: string): Promise<number> {
  const from = remote(source);
  const to = await localTarget(local, from);
  return withSession(context, async (session, onInterrupt) => {
    const info = await session.stat(from);
    const progress = progressOf(context, basename(from), num(info.size));
    onInterrupt(() => progress.end());
    try {
      const meter = new Meter(context, session);
      await fetchFile(context, { session, from, to }, onInterrupt, {
        begin: () => meter.begin(),
        take: (piece) => {
          meter.take(piece);
          progress.at(meter.bytes);
        },
      });
      progress.end();
      report(context, "get", from, to, meter.done());
      return EXIT.ok;
    } finally {
      progress.end();
    }
  });
}

/** One file and where it goes. */
export interface Fetch {
  readonly session: Session;
  readonly from: string;
  readonly to: string;
}

/** Sees what arrives; after `begin` it counts again. */
export interface Watcher {
  begin(): void;
  take(piece: Uint8Array): void;
}

/** Fetches a file with its mode and time; what is unfinished is removed, at an interrupt too. */
export async function fetchFile(
  context: CliContext,
  fetch: Fetch,
  onInterrupt: OnInterrupt,
  watcher: Watcher,
): Promise<void> {
  const file = await openLocalFile(fetch.to);
  const whole = onInterrupt(() => file.discard());
  try {
    await file.finish(remoteEntry(fetch.to, await download(context, fetch, file, watcher)));
  } catch (error) {
    file.discard();
    throw explained(error, fetch.to);
  } finally {
    whole();
  }
}

/** Puts a file in its place whose content is here. */
export async function keepFile(to: string, { info, content }: SmallFile): Promise<void> {
  const file = await openLocalFile(to);
  try {
    await file.add(content);
    await file.finish(remoteEntry(to, info));
  } catch (error) {
    file.discard();
    throw explained(error, to);
  }
}

/** The system does not say which file has found no room. */
function explained(error: unknown, to: string): unknown {
  const errno = errnoOf(error);
  if (errno !== "ENOSPC" && errno !== "EDQUOT") return error;
  const why = errno === "ENOSPC" ? "no space left on the device" : "the disk quota is exceeded";
  return new HoldfastError(ErrorCode.DISK_FULL, `${to} cannot be written: ${why}`, { cause: error });
}

/** Answers what the file is whose content came. */
async function download(
  context: CliContext,
  { session, from }: Fetch,
  file: LocalFile,
  watcher: Watcher,
): Promise<v1.IFileInfo> {
  for (let tries = 1; ; tries++) {
    let info: v1.IFileInfo = {};
    watcher.begin();
    try {
      const options = {
        deadlineMs: context.fileTimeoutMs,
        timeoutMs: READER_AWAY_MS,
        onOpened: (opened: v1.IFileInfo) => (info = opened),
        ...(file.holds === undefined ? {} : { holds: file.holds }),
      };
      for await (const piece of session.readFile(from, options)) {
        watcher.take(piece);
        await file.add(piece);
        doneWith(piece);
      }
      return info;
    } catch (error) {
      // Another version stands there now: that one, then.
      const changed = error instanceof HoldfastError && error.code === ErrorCode.FILE_NOT_AVAILABLE;
      if (!changed || tries === TRIES_MAX || !(await file.restart())) throw error;
    }
  }
}

async function localTarget(local: string, from: string): Promise<string> {
  const isDirectory = await statLocal(local).then(
    (stats) => stats.isDirectory(),
    () => false,
  );
  return isDirectory ? join(local, basename(from)) : local;
}
