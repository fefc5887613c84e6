import type { Vfs } from "./api.js";
import { interceptVfs } from "./intercept.js";

/** Lets an operation into the kernel when its turn comes, or throws to stop it. */
export type Gate = <T>(run: () => Promise<T>) => Promise<T>;

/**
 * A share in which every change goes through a gate of its own, right before it goes to the kernel. An effect is several operations
 * one after the other, and its process may be stopped between two of them for longer than its lease: what comes after would fall on
 * what the next owner has done meanwhile.
 */
export function guardedVfs(vfs: Vfs, change: Gate, sync: Gate): Vfs {
  return interceptVfs(vfs, async ({ kind, isOpen }, run) => {
    if (kind === "change") return change(run);
    return kind === "sync" && isOpen ? sync(run) : run();
  });
}
