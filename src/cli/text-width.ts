import { createRequire } from "node:module";

type Library = typeof import("string-width");

const ASCII = /^[ -~]*$/;

/** Its Unicode tables take a fifth of a short command's time, so it is loaded on demand where Node can require an ES module. */
let library = process.features.require_module ? undefined : await import("string-width");

/** The columns of a terminal that a text takes. */
export function textWidth(text: string): number {
  if (ASCII.test(text)) return text.length;
  library ??= createRequire(import.meta.url)("string-width") as Library;
  return library.default(text);
}
