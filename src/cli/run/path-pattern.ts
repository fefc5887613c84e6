/**
 * Apps read one path in different ways: some resolve `..`, some decode `%2F` before they route, and some drop `;parameters`. The
 * command cannot know which its app does, so it considers every reading.
 */

/** A path with more readings is rejected. No path that a program sends in good faith comes near. */
const READINGS_MAX = 64;
const MAY_DIFFER = /[%\\;#]|\/[./]/;
const ORIGIN = /^[a-z][a-z\d+.-]*:\/\/[^/?#]*/i;
export const ID = "{id}";

const backslashes = (path: string) => path.replaceAll("\\", "/");
const singleSlashes = (path: string) => path.replace(/\/{2,}/g, "/");

/** What an app may or may not do to a path, in this order. */
const STEPS: readonly ((path: string) => string)[] = [
  (path) => path.replace(/#.*/s, ""),
  backslashes,
  // To `new URL(path, base)`, this is a host.
  (path) => path.replace(/^\/{2,}[^/]*/, ""),
  (path) => path.replace(/;[^/]*/g, ""),
  singleSlashes,
  withoutDots,
  (path) => path.replace(/%2e/gi, "."),
  withoutDots,
  (path) => path.replace(/%2f/gi, "/").replace(/%5c/gi, "\\"),
  backslashes,
  singleSlashes,
  withoutDots,
];

function withoutDots(path: string): string {
  const kept: string[] = [];
  for (const segment of path.split("/").slice(1))
    if (segment === "..") kept.pop();
    else if (segment !== ".") kept.push(segment);
  return `/${kept.join("/")}`;
}

/** The segments of each reading of a request's target, still encoded. Null: there are too many. */
export function readingsOf(target: string): string[][] | null {
  const query = target.indexOf("?");
  let path = query < 0 ? target : target.slice(0, query);
  if (path[0] !== "/") path = `/${path.replace(ORIGIN, "").replace(/^\//, "")}`;
  if (!MAY_DIFFER.test(path)) return [segmentsOf(path)];
  const paths = new Set([path]);
  for (const step of STEPS) {
    for (const each of Array.from(paths)) paths.add(step(each));
    if (paths.size > READINGS_MAX) return null;
  }
  return [...paths].map(segmentsOf);
}

const segmentsOf = (path: string) => path.split("/").filter((segment) => segment !== "");

/** Decodes percent signs and UTF-8 in what Node has read as Latin-1. Null: it is not valid. */
export function decoded(text: string): string | null {
  if (!/[%\x80-\xff]/.test(text)) return text;
  try {
    return decodeURIComponent(text.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`));
  } catch {
    return null;
  }
}

/** A path such as `/rooms/{id}`. Its other segments match in any case, since many routers ignore that. */
export class PathPattern {
  readonly #segments: readonly string[];
  /** Where the id stands. Negative: nowhere. */
  readonly idIndex: number;

  constructor(readonly text: string) {
    this.#segments = segmentsOf(text).map((each) => (decoded(each) ?? each).toLowerCase());
    this.idIndex = this.#segments.indexOf(ID);
  }

  /** Whether a pattern can be made of this text. */
  static isValid(text: string): boolean {
    return (
      /^(\/([\w~:@!$&'()+,=.-]+|\{id\}))*\/?$/.test(text) &&
      /^\/(?!.*\{id\}.*\{id\})/.test(text) &&
      !/\/\.\.?(\/|$)/.test(text)
    );
  }

  /** The path is this one, or lies below it. */
  begins(path: readonly string[]): boolean {
    return (
      path.length >= this.#segments.length &&
      this.#segments.every((own, i) => own === ID || own === decoded(path[i] as string)?.toLowerCase())
    );
  }

  matches(path: readonly string[]): boolean {
    return path.length === this.#segments.length && this.begins(path);
  }

  pathOf(id: string): string {
    return this.text.replace(ID, () => encodeURIComponent(id));
  }
}
