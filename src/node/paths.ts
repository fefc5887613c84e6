import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";

/** The absolute path that a setting means, or why it cannot be meant. */
export type FoundPath = { readonly path: string } | { readonly why: string; readonly next: string };

/** Null for a uid with neither an account nor HOME, as containers may run. */
function ownHome(): string | null {
  try {
    return homedir();
  } catch {
    return null;
  }
}

/**
 * Reads a path of the configuration; a relative one counts from `directory`. No shell has looked at it: a leading `~` is this
 * user's home all the same, while quotes and variables in it would silently name a new directory. What is there under the very
 * name is taken as it is.
 */
export function findPath(text: string, directory: string, givenHome?: string | null): FoundPath {
  const literal = resolve(directory, text);
  // Looked at only where it matters: a share that hangs would hold up the start of the whole node.
  if (!/^["'~]|\$[\w{(]/.test(text) || existsSync(literal)) return { path: literal };
  const unquoted = /^(["'])(.*)\1$/s.exec(text)?.[2];
  if (unquoted !== undefined)
    return { why: "the quotes are part of the value", next: `write ${unquoted} without them` };
  if (text === "~" || text.startsWith("~/")) {
    // Without HOME this asks the user database, which may be on the network.
    const home = givenHome === undefined ? ownHome() : givenHome;
    return home === null
      ? { why: "this user has no home directory", next: "write the full path, or set HOME" }
      : { path: join(home, text.slice(1)) };
  }
  if (text.startsWith("~"))
    return { why: "only this user's home directory can be abbreviated, as ~/", next: "write the full path" };
  const variable = /\$(\w+|\{[^}]*\}?|\()/.exec(text)?.[0];
  if (variable !== undefined)
    return {
      why: `the variable ${variable} is not expanded here`,
      next: "write the full path, or set it from a shell, as in HOLDFAST_NODE_DATA=$HOME/holdfast",
    };
  return { path: literal };
}
