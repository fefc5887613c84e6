/**
 * In a built file, named by its path from `dist/src`, this text becomes that one. The text has to be there exactly once, or
 * the bug is not planted and the tests say so. Where it has a space, any white space fits.
 */
export type Patch = readonly [file: string, text: string, replacement: string];

/** A known bug that is planted while the product is loaded: a check that does not find it checks nothing. */
export interface Bug {
  /** What it violates: a lesson (lessons.md) or a section of docs/internals/semantics.md. */
  readonly rule: string;
  readonly breaks: string;
  readonly patches: readonly Patch[];
}

/** Known bugs by name. */
export type Bugs = Readonly<Record<string, Bug>>;
