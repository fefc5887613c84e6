import { createRequire } from "node:module";
import { printableLines } from "../wire/format.js";
import type { CliContext } from "./context.js";

/** Of every JSON or YAML document; raised when a key changes its meaning or goes. */
export const SCHEMA_VERSION = 1;

const load = createRequire(import.meta.url);

/** Prints one answer: a document for programs, lines for people. */
export function printResponse(
  context: CliContext,
  document: Readonly<Record<string, unknown>>,
  text: string,
): void {
  if (isForPrograms(context)) printDocument(context, document);
  else context.out(text);
}

/** True when a document is wanted and not lines to read. */
export function isForPrograms({ output }: CliContext): boolean {
  return output === "json" || output === "yaml";
}

/** Prints one document for programs. */
export function printDocument(context: CliContext, document: Readonly<Record<string, unknown>>): void {
  const full = { schemaVersion: SCHEMA_VERSION, ...document };
  context.out(context.output === "yaml" ? toYaml(full) : JSON.stringify(full, null, 2));
}

/** `context.out` escapes what is not printable, and YAML reads an escape only between double quotes. */
function toYaml(value: object): string {
  const { Document, visit } = yaml();
  const document = new Document(value);
  visit(document, {
    Scalar(_, scalar) {
      if (typeof scalar.value === "string" && printableLines(scalar.value) !== scalar.value)
        scalar.type = "QUOTE_DOUBLE";
    },
  });
  return String(document);
}

/** Loaded when it is asked for: it is large, and few ask. */
function yaml(): typeof import("yaml") {
  return load("yaml") as typeof import("yaml");
}
