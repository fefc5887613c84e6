import { folded } from "../../wire/folded.js";
import { addTo, listOf, removeFrom } from "./row-index.js";

const ASCII = /^[\0-\x7f]*$/;

/**
 * Members may run different versions of Unicode, and have to come to the same state. So only characters are folded that all of
 * them have: Latin, Greek, Cyrillic, Armenian, Arabic, Devanagari, Hangul and kana. The stability policy fixes their forms.
 */
const STABLE =
  // oxlint-disable-next-line no-misleading-character-class -- combining marks are meant one by one
  /[\0-\u0377\u037a-\u037f\u0384-\u038a\u038c\u038e-\u03a1\u03a3-\u052f\u0531-\u0556\u0561-\u0587\u0620-\u06ff\u0900-\u097f\u1100-\u11ff\u1e00-\u1eff\u2126\u212a\u212b\u2160-\u217f\u24b6-\u24e9\u3041-\u3096\u3099-\u30ff\uac00-\ud7a3\uff21-\uff5a]+/g;

/** Equal for case variants. In lower case, because a letter may get its capital in a later version of Unicode. */
export function variantKey(path: string): string {
  if (ASCII.test(path)) return path.toLowerCase();
  return path.replace(STABLE, (run) => Array.from(folded(run), (letter) => letter.toLowerCase()).join(""));
}

/** Rows by share and path, ignoring case and Unicode form. A reader that depends on their order sorts. */
export class VariantIndex<T> {
  readonly #rows = new Map<string, T | T[]>();

  add(share: string, path: string, row: T): void {
    if (path !== "") addTo(this.#rows, keyOf(share, path), row);
  }

  remove(share: string, path: string, row: T): void {
    if (path !== "") removeFrom(this.#rows, keyOf(share, path), row);
  }

  at(share: string, path: string): readonly T[] {
    return listOf(this.#rows.get(keyOf(share, path)));
  }
}

function keyOf(share: string, path: string): string {
  return `${share}\0${variantKey(path)}`;
}
