import { type ExportEntry, exportsOf } from "../wire/export-entries.js";

/** The exports of each `--nfs`, in their order. An empty word is none. */
export const exportsFrom = (words: readonly string[]): ExportEntry[] =>
  words.flatMap((word) => exportsOf(word, "--nfs"));
