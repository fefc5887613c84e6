import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { bugNamed } from "./all.js";
import type { Patch } from "./bug.js";

/**
 * Hooks of Node's module loader. A module that is imported as `module.js?planted=NAME` comes in a copy that has this known bug,
 * and so does what it imports, as far as that leads to a patched file. Everything else is shared with the sound product.
 */
const MARK = "?planted=";
const urlOf = (file: string) => new URL(`../../src/${file}`, import.meta.url).href;

/** The text with its patches, each of which has to fit in exactly one place. */
export function patched(text: string, patches: readonly Patch[]): string {
  return patches.reduce((before, [file, from, to]) => {
    const words = from.split(" ").map((word) => word.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"));
    const parts = before.split(new RegExp(words.join("\\s+")));
    if (parts.length !== 2) throw new Error(`${file} has this ${parts.length - 1} times, not once: ${from}`);
    return parts.join(to);
  }, text);
}

/** Which files each bug is in, and for every file that was asked about whether it leads to one of them. */
const known = new Map<string, Map<string, boolean>>();
const imports = new Map<string, readonly string[]>();

function importedBy(url: string): readonly string[] {
  let found = imports.get(url);
  if (found === undefined) {
    const text = readFileSync(fileURLToPath(url), "utf8");
    const named = text.matchAll(/^(?:import|export)\b[^;"'=(]*"(\.[^"]+)"|\bimport\("(\.[^"]+)"\)/gm);
    found = [...named].map(([, still, late]) => new URL(still ?? (late as string), url).href);
    imports.set(url, found);
  }
  return found;
}

function leadsTo(name: string, url: string): boolean {
  let responses = known.get(name);
  if (responses === undefined) {
    responses = new Map(bugNamed(name).patches.map(([file]) => [urlOf(file), true]));
    known.set(name, responses);
  }
  let leads = responses.get(url);
  if (leads === undefined) {
    responses.set(url, false);
    leads = importedBy(url).some((next) => leadsTo(name, next));
    responses.set(url, leads);
  }
  return leads;
}

/** A module's plain address, and the bug that its copy has. */
function parse(url: string): { readonly plain: string; readonly name: string | null } {
  const at = url.indexOf(MARK);
  return at < 0 ? { plain: url, name: null } : { plain: url.slice(0, at), name: url.slice(at + MARK.length) };
}

type Next<Response> = (url: string, context: object) => Response;

export function resolve(specifier: string, context: { readonly parentURL?: string }, next: Next<unknown>) {
  const asked = parse(specifier);
  if (asked.name !== null && !leadsTo(asked.name, asked.plain))
    throw new Error(`${asked.plain} does not lead to the place of ${asked.name}`);
  const { plain, name } = parse(context.parentURL ?? "");
  if (name === null || !specifier.startsWith(".")) return next(specifier, context);
  const url = new URL(specifier, plain).href;
  return { url: leadsTo(name, url) ? `${url}${MARK}${name}` : url, shortCircuit: true };
}

export function load(url: string, context: object, next: Next<unknown>) {
  const { plain, name } = parse(url);
  if (name === null) return next(url, context);
  const patches = bugNamed(name).patches.filter(([file]) => urlOf(file) === plain);
  const source = patched(readFileSync(fileURLToPath(plain), "utf8"), patches);
  // Without its map: the lines are not the same any more, and reading maps takes longer than all the rest.
  return { format: "module", shortCircuit: true, source: source.replace(/^\/\/# sourceMappingURL=.*/m, "") };
}
