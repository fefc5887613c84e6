import { ErrorCode, HoldfastError } from "../../client/index.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { COLUMNS, type FileRow, toRow } from "../files/rows.js";
import { inDirectory, READER_AWAY_MS, remote, withSession } from "../files/session.js";
import { printListing } from "../output.js";
import { quoted } from "../../wire/shell.js";

/** `holdfast files cat share:/path`: bytes on stdout and nothing else. */
export async function cat(context: CliContext, source: string): Promise<number> {
  return withSession(context, async (session) => {
    const options = { deadlineMs: context.fileTimeoutMs, timeoutMs: READER_AWAY_MS };
    for await (const piece of session.readFile(remote(source), options)) {
      if (!process.stdout.write(piece)) await new Promise((resolve) => process.stdout.once("drain", resolve));
    }
    return EXIT.ok;
  });
}

/** `holdfast files ls [share:/folder]`; without a share, the shares. */
export async function ls(context: CliContext, directory: string | undefined): Promise<number> {
  return withSession(context, async (session) => {
    if (directory === undefined) {
      printListing(context, {
        kind: "ShareList",
        columns: [{ title: "SHARE", show: (row: { share: string }) => `${row.share}:/` }],
        rows: session.shares.map((share) => ({ share })),
      });
      return EXIT.ok;
    }
    const rows: FileRow[] = [];
    for await (const info of session.list(remote(directory))) rows.push(toRow(info));
    printListing(context, {
      kind: "FileList",
      columns: COLUMNS,
      rows,
      extra: { folder: directory },
      empty: "empty",
    });
    return EXIT.ok;
  });
}

/** `holdfast files stat share:/path`. */
export async function stat(context: CliContext, file: string): Promise<number> {
  return withSession(context, async (session) => {
    const row = toRow(await session.stat(remote(file)), file);
    printListing(context, { kind: "File", columns: COLUMNS, rows: [row] });
    return EXIT.ok;
  });
}

/** `holdfast files rm share:/path`; an empty directory with -d. */
export async function remove(
  context: CliContext,
  file: string,
  directory: boolean,
  asOperator = false,
): Promise<number> {
  return withSession(
    context,
    async (session) => {
      try {
        await session.remove(remote(file), { directory });
      } catch (error) {
        if (error instanceof HoldfastError && error.code === ErrorCode.FILE_IS_A_DIRECTORY) {
          throw new HoldfastError(error.code, error.message, {
            next: `holdfast files rm -d ${quoted(file)}`,
          });
        }
        throw error;
      }
      return EXIT.ok;
    },
    asOperator,
  );
}

/** `holdfast files mv share:/from share:/to`. */
export async function move(
  context: CliContext,
  from: string,
  to: string,
  replace: boolean,
  asOperator = false,
): Promise<number> {
  return withSession(
    context,
    async (session) => {
      await session.rename(remote(from), inDirectory(remote(to), from), { replace });
      return EXIT.ok;
    },
    asOperator,
  );
}

/** `holdfast files mkdir share:/folder`. */
export async function mkdir(context: CliContext, directory: string): Promise<number> {
  return withSession(context, async (session) => {
    await session.mkdir(remote(directory));
    return EXIT.ok;
  });
}
