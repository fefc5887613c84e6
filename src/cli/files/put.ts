import type { Stats } from "node:fs";
import { type FileHandle, open, stat as statLocal } from "node:fs/promises";
import { basename } from "node:path";
import { type Content, HoldfastError } from "../../client/index.js";
import { type CliContext, usageError } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { printable } from "../../wire/format.js";
import { inDirectory, remote, withSession } from "./session.js";
import { Meter, progressOf, report } from "./transfer.js";

/** `holdfast files put LOCAL share:/path`; "-" reads standard input. */
export async function put(context: CliContext, local: string, target: string): Promise<number> {
  const to = inDirectory(remote(target), local === "-" ? "stdin" : local);
  const stats = local === "-" ? null : await localStats(local);
  const file = local === "-" ? null : await openLocal(local);
  try {
    return await withSession(context, async (session, onInterrupt) => {
      const meter = new Meter(context, session);
      const progress = progressOf(context, basename(to), stats?.size ?? null);
      let told = session.putsWhole;
      if (!told)
        context.say(`not all nodes are upgraded: ${printable(to)} is overwritten in place, not atomically`);
      const brokenOff = () => {
        progress.end();
        if (meter.bytes > 0 && !told) context.say(printable(`${to} contains only part of ${local}`));
        told = true;
      };
      onInterrupt(brokenOff);
      try {
        await session.writeFile(to, metered(file, meter), {
          deadlineMs: context.fileTimeoutMs,
          onProgress: (bytes) => progress.at(bytes),
          ...(stats?.isFile() ? { mode: stats.mode & 0o777, modifiedMs: stats.mtimeMs } : {}),
        });
      } catch (error) {
        brokenOff();
        throw error;
      }
      progress.end();
      report(context, "put", local, to, meter.done());
      return EXIT.ok;
    });
  } finally {
    await file?.close();
  }
}

/** What a local file holds, or standard input where there is none; `meter` sees all of it. */
function metered(file: FileHandle | null, meter: Meter): Content {
  if (file === null)
    return (async function* () {
      for await (const piece of process.stdin as AsyncIterable<Buffer>) {
        meter.take(piece);
        yield piece;
      }
    })();
  return {
    read: async (into, at, length, position) => {
      const { bytesRead } = await file.read(into, at, length, position);
      meter.take(into.subarray(at, at + bytesRead));
      return { bytesRead };
    },
  };
}

async function localStats(file: string): Promise<Stats> {
  try {
    const stats = await statLocal(file);
    if (stats.isDirectory())
      throw usageError(`${file} is a directory`, "holdfast files put -r copies directories");
    return stats;
  } catch (error) {
    if (error instanceof HoldfastError) throw error;
    throw unreadable(file, error);
  }
}

async function openLocal(file: string): Promise<FileHandle> {
  try {
    return await open(file);
  } catch (error) {
    throw unreadable(file, error);
  }
}

function unreadable(file: string, error: unknown): HoldfastError {
  return usageError(`${file} cannot be read: ${(error as Error).message}`, "check the path");
}
