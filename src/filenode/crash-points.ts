/**
 * Named points at which a test kills this process with SIGKILL, to check the next owner's recovery
 * (semantics.md C4). Nothing happens unless HOLDFAST_CRASH_AT names the point, as `name` or `name:n` for its
 * n-th hit. Unlike planted bugs they are in the code, because a test visits all of them: as patches they
 * would be a second copy of every effect.
 */

/** Every point there is, in the order in which an operation passes them. */
export const crashPoints = [
  "intent.recorded",
  "create.temp",
  "create.temp-synced",
  "create.linked",
  "create.synced",
  "mkdir.temp",
  "mkdir.marked",
  "mkdir.renamed",
  "mkdir.synced",
  "overwrite.truncated",
  "overwrite.synced",
  "supersede.temp",
  "supersede.temp-synced",
  "supersede.second-name",
  "supersede.renamed",
  "supersede.synced",
  "truncate.done",
  "truncate.synced",
  "append.written",
  "append.synced",
  "symlink.made",
  "symlink.synced",
  "open-file.hidden",
  "open-file.hidden-synced",
  "delete.moved",
  "delete.synced",
  "delete.unlinked",
  "rename.linked",
  "rename.linked-synced",
  "rename.renamed",
  "rename.unlinked",
  "rename.synced",
  "link.second-name",
  "link.linked",
  "link.synced",
  "attributes.set",
  "fence.copied",
  "fence.named",
  "fence.second-name",
  "fence.renamed",
  "fence.synced",
  "put.claimed",
  "put.made",
  "put.complete",
  "put.second-name",
  "put.grown",
  "put.copied",
  "put.placed",
  "put.synced",
  "effect.performed",
  "deferred.due",
  "outcome.recorded",
  "effect.cleaned",
  "write.written",
  "write.synced",
] as const;

/** The name of a crash point. */
export type CrashPoint = (typeof crashPoints)[number];

const armed = parse(process.env["HOLDFAST_CRASH_AT"]);

function parse(setting: string | undefined): { readonly name: string; left: number } | null {
  if (setting === undefined || setting === "") return null;
  const [name, count] = setting.split(":");
  return { name: name ?? "", left: Number(count ?? 1) };
}

let hook: ((name: CrashPoint) => void) | null = null;

/** Test hook: called at every point; what it throws ends the operation there. Null removes it. */
export function setCrashHook(next: ((name: CrashPoint) => void) | null): void {
  hook = next;
}

/** Crashes here if this point is armed and has been hit often enough. */
export function crashPoint(name: CrashPoint): void {
  hook?.(name);
  if (armed === null || armed.name !== name) return;
  armed.left -= 1;
  if (armed.left === 0) process.kill(process.pid, "SIGKILL");
}
