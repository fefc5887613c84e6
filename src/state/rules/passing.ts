/**
 * A named lock or a resume key passes on only when its holder has let go, is known to be dead, or has run out of time. The one
 * exception is an operator's `now` (semantics.md F13).
 */
import type { Command } from "../../wire/decoded.js";

/** What a command proves of the holder that it ends. */
export type Ground = "let go" | "dead" | "out of time" | "now";

type Grounds = {
  readonly [N in keyof Command]?: Ground | ((command: NonNullable<Command[N]>) => Ground | null);
};

const ifNow = ({ now }: { readonly now: boolean }) => (now ? "now" : null);

/** A command that is not listed ends no holding, except that of a server whose incarnation has ended. */
const GROUNDS: Grounds = {
  releaseLock: "let go",
  releaseKey: "let go",
  handOverKey: "let go",
  endLockProcess: "dead",
  // A program with an identity vouches that it runs in one process at a time.
  acquireLock: ({ endsOrphans }) => (endsOrphans ? "dead" : null),
  expireLockClaim: "out of time",
  expireKey: "out of time",
  // The grant wait that begins with it outlasts every timeout.
  beginAnew: "out of time",
  forceClose: ifNow,
  removeKeys: ifNow,
};

export function groundOf(name: keyof Command, command: Command): Ground | null {
  const ground = GROUNDS[name] as Ground | ((body: unknown) => Ground | null) | undefined;
  return typeof ground === "function" ? ground(command[name]) : (ground ?? null);
}

interface Running {
  readonly ground: Ground | null;
  has(feature: "groundsToPassOn"): boolean;
}

/** Whether the running command may end a holding. If not, it can only ask the holder. */
export function mayPassOn(tx: Running, isHolderDead = false): boolean {
  return isHolderDead || tx.ground !== null || !tx.has("groundsToPassOn");
}

/** For the steps that end a holding. A handler that gets there without a ground would make two holders. */
export function mustPassOn(tx: Running, isHolderDead = false): void {
  if (!mayPassOn(tx, isHolderDead)) throw new Error("invariant: a command without a ground ends a holding");
}
