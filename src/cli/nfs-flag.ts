import { exportsOf, type NfsExport } from "../wire/typed-values.js";

/** The exports of each `--nfs`, in their order. An empty word is none. */
export const exportsFrom = (words: readonly string[]): NfsExport[] =>
  words.flatMap((word) => exportsOf(word, "--nfs"));
