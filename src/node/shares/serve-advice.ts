import { quoted } from "../../wire/shell.js";

/** `holdfast serve` tells its node its data directory in this variable. */
export const SERVE_DATA = "HOLDFAST_SERVE_DATA";

/** `serve` has no share root beside the directory that it serves. */
export const serveAdvice = (data: string): string =>
  `To add a directory, stop holdfast serve and run: holdfast serve DIRECTORY --data ${quoted(data)}`;

/** What an operator can do if no share root has room for a share. */
export function addAdvice(roots: readonly string[]): string {
  const data = process.env[SERVE_DATA];
  if (data) return serveAdvice(data);
  const why =
    roots.length === 0 ? "The nodes have no shareRoots" : "Each of the nodes' shareRoots is shared already";
  return `${why}. Add a directory to shareRoots in each node's configuration, and restart the nodes.`;
}
