/** The commands that use an operator's rights to files. */
import { modesWarnings } from "../../admin/tree/modes-warnings.js";
import { ownerNames, parseOwner } from "../../admin/tree/owners.js";
import {
  changePermissions,
  makeOwnedDirectory,
  type PermissionChange,
  WOULD_LEND,
} from "../../admin/tree/permissions.js";
import { restore, type RestoreOptions } from "../../admin/tree/restore.js";
import { namedNotices } from "../../admin/tree/restore-notices.js";
import { type Found, labelsOf, OperatorTree, type Skipped } from "../../admin/tree/tree.js";
import type { Session } from "../../client/index.js";
import { octalMode, parseMode } from "../../modes/mode-text.js";
import { printable } from "../../wire/format.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { printListing, printResponse } from "../output.js";
import { Counter } from "../progress.js";
import { COLUMNS, toRow } from "./rows.js";
import { type OnInterrupt, remote, withSession } from "./session.js";

function withTree<T>(context: CliContext, run: (tree: OperatorTree) => Promise<T>): Promise<T> {
  return withSession(context, (session) => run(new OperatorTree(session, context.fileTimeoutMs)), true);
}

/** Shows the progress. An interrupt lets the files in flight be completed or taken back. */
function withWalk<T>(context: CliContext, run: (tree: OperatorTree) => Promise<T>): Promise<T> {
  const walk = async (session: Session, onInterrupt: OnInterrupt) => {
    const counter = new Counter(process.stderr);
    const cancel = new AbortController();
    const running = run(
      new OperatorTree(session, context.fileTimeoutMs, {
        signal: cancel.signal,
        onProgress: ({ files, bytes }) => counter.at(files, bytes),
      }),
    );
    onInterrupt(() => {
      counter.end();
      cancel.abort();
      return running.catch(() => context.say("Next: run it again to finish it"));
    });
    return running.finally(() => counter.end());
  };
  return withSession(context, walk, true);
}

/** `holdfast files ls -l`. */
export async function listLong(context: CliContext, file: string): Promise<number> {
  const entries: Found[] = [];
  await withTree(context, async (tree) => {
    const top = await tree.find(remote(file));
    // A share's root is in no other listing.
    entries.push(top.info.directory ? { ...top, info: { ...top.info, name: "." } } : top);
    if (top.info.directory) for await (const entry of tree.list(top)) entries.push(entry);
  });
  const namesOf = await ownerNames(context, entries.map(labelsOf));
  const rows = entries.map((entry) => {
    const { mode, ...ids } = labelsOf(entry);
    return { ...toRow(entry.info), mode: octalMode(mode), ...ids, ...namesOf(ids) };
  });
  const columns = (["mode", "owner", "group"] as const).map((field) => ({
    title: field.toUpperCase(),
    show: (row: (typeof rows)[number]) => row[field],
  }));
  printListing(context, {
    kind: "FileList",
    columns: [...columns, ...COLUMNS],
    rows,
    extra: { folder: file },
  });
  return EXIT.ok;
}

/** `holdfast files chown`. */
export async function chown(
  context: CliContext,
  owner: string,
  file: string,
  isRecursive: boolean,
  links = false,
): Promise<number> {
  return change(context, remote(file), { ...(await parseOwner(context, owner)), links }, isRecursive);
}

/** `holdfast files chmod`. */
export async function chmod(
  context: CliContext,
  mode: string,
  file: string,
  isRecursive: boolean,
): Promise<number> {
  return change(context, remote(file), { mode: parseMode(mode) }, isRecursive);
}

async function change(
  context: CliContext,
  file: string,
  wanted: PermissionChange,
  isRecursive: boolean,
): Promise<number> {
  const result = await withWalk(context, (tree) => changePermissions(tree, file, wanted, isRecursive));
  printResponse(
    context,
    { kind: "PermissionChange", file, ...result },
    printable(`${file}: ${result.changed} changed`),
  );
  if (result.links > 0)
    context.say(`warning: symbolic links that now lend the rights of their new owner: ${result.links}`);
  const code = exitCodeAfter(context, result.skipped);
  if (result.skipped.some(({ why }) => why === WOULD_LEND))
    context.say("Next: check where these links lead, and run it again with --links");
  return code;
}

/** `holdfast files mkdir` with an owner or a mode. */
export async function mkdirOwned(
  context: CliContext,
  directory: string,
  { owner = "root", mode }: { readonly owner?: string; readonly mode?: string },
): Promise<number> {
  const wanted = {
    ...(mode !== undefined && { mode: parseMode(mode) }),
    ...(await parseOwner(context, owner.includes(":") ? owner : `${owner}:`)),
  };
  await withTree(context, (tree) => makeOwnedDirectory(tree, remote(directory), wanted));
  return EXIT.ok;
}

/** `holdfast files restore`. */
export async function restoreFile(
  context: CliContext,
  file: string,
  options: RestoreOptions,
): Promise<number> {
  const { result, warnings } = await withWalk(context, async (tree) => {
    const result = await restore(tree, remote(file), options);
    return { result, warnings: await namedNotices(context, tree.session, result.notices) };
  });
  const text = `${file}: ${result.restored} restored from ${result.snapshot}; ${result.kept} already existed`;
  printResponse(context, { kind: "FileRestore", file, ...result }, printable(text));
  for (const warning of warnings) context.say(printable(`warning: ${warning}`));
  return exitCodeAfter(context, result.skipped);
}

/** Says who has no access to a share that has just got modes. That change is made, so this never fails. */
export async function warnOfModes(context: CliContext, share: string, wasInUse: boolean): Promise<void> {
  const briefly = { ...context, fileTimeoutMs: context.timeoutMs };
  const warnings = await withTree(briefly, (tree) => modesWarnings(context, tree, share, wasInUse)).catch(
    (error: Error) => [
      `the owner and mode of its root, which decide who may enter, are unknown: ${error.message}`,
    ],
  );
  for (const warning of warnings) context.say(printable(`warning: ${warning}`));
  if (warnings.length > 0) context.say("Next: give users their access with holdfast files chown and chmod");
}

function exitCodeAfter(context: CliContext, skipped: readonly Skipped[]): number {
  for (const { file, why } of skipped) context.say(printable(`${file} was skipped: ${why}`));
  return skipped.length === 0 ? EXIT.ok : EXIT.degraded;
}
