/** Reads node.yaml, cluster.yaml, site.yaml and context.yaml, as editors save them and as people paste them from a page. */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type { Document, YAMLError } from "yaml";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { utf8OrLatin1 } from "../wire/legacy-text.js";

/**
 * The fields of a file. Throws INVALID_ARGUMENT with the file, the line and what to do.
 * `next` is the advice for a file that is missing or empty. With `content`, the file is not read again.
 */
export function readYamlFile(file: string, next: string, content?: Buffer): Record<string, unknown> {
  const document = content === undefined ? readYamlDocument(file, next) : parseYaml(content, file, next);
  return document.toJS() as Record<string, unknown>;
}

/** The same with its comments, to change it and write it back. */
export function readYamlDocument(file: string, next: string): Document {
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch (error) {
    throw invalid(`${file} cannot be read: ${(error as Error).message}`, next);
  }
  return parseYaml(bytes, file, next);
}

/** `file` is for messages. */
export function parseYaml(bytes: Buffer, file: string, next: string): Document {
  // Loaded here: most commands read no file, and the parser is large.
  const { isMap, LineCounter, parseDocument, visit } = createRequire(import.meta.url)(
    "yaml",
  ) as typeof import("yaml");
  const text = withPlainSpaces(withoutFence(decode(bytes).replace(/\r\n?/g, "\n")));
  const lineCounter = new LineCounter();
  const document = parseDocument(text, { lineCounter, prettyErrors: false, logLevel: "error" });
  const at = (offset = 0) => `${file}, line ${lineCounter.linePos(offset).line}`;
  const [problem] = document.errors;
  if (problem !== undefined) {
    const [what, advice] = explain(problem);
    throw invalid(`${at(problem.pos[0])}: ${what}`, advice);
  }
  visit(document, {
    Alias(_, alias) {
      if (alias.resolve(document) === undefined)
        throw invalid(`${at(alias.range?.[0])}: a value begins with *`, QUOTE);
    },
  });
  let value: unknown;
  try {
    value = document.toJS();
  } catch (error) {
    throw invalid(`${file}: ${(error as Error).message}`, "write the values out, without aliases");
  }
  if (value === null) throw invalid(`${file} is empty`, next);
  if (!isMap(document.contents))
    throw invalid(`${at(document.contents?.range[0])}: this is not a field`, FIELD);
  return document;
}

const FIELD = "write each field as `key: value`, with a space after the colon, and begin a comment with #";
const QUOTE = "put the value in single quotes";
const ALIGN = "indent the fields of one section alike, and quote a value that has a colon in it";

function explain({ code, message }: YAMLError): [what: string, next: string] {
  switch (code) {
    case "MULTILINE_IMPLICIT_KEY":
      return ["this is not a field", FIELD];
    case "TAB_AS_INDENT":
      return ["it is indented with a tab", "indent with spaces"];
    case "DUPLICATE_KEY":
      return ["this field appears twice", "merge the two"];
    case "MULTIPLE_DOCS":
      return ["a second document begins", "remove the line ---"];
    case "BLOCK_AS_IMPLICIT_KEY":
      return ["a field begins inside a value, here or on the next line", ALIGN];
    case "BAD_DQ_ESCAPE":
    case "BAD_SCALAR_START":
      return [message, QUOTE];
    default:
      return [message, "check the indentation, brackets and quotes up to this line"];
  }
}

/** Windows PowerShell writes UTF-16. */
function decode(bytes: Buffer): string {
  const mark = bytes.toString("hex", 0, 2);
  if (mark === "fffe") return new TextDecoder("utf-16le").decode(bytes);
  if (mark === "feff") return new TextDecoder("utf-16be").decode(bytes);
  return utf8OrLatin1(bytes).replace(/^\ufeff/, "");
}

/** The lines of a Markdown fence become empty, so that the others keep their numbers. */
function withoutFence(text: string): string {
  return text.replace(/^(```|~~~)[\w \u00a0]*$/gm, "");
}

/** A quoted value, or a run of spaces with the dashes of a list at the start of a line, or any other run of spaces. */
const SPACING = /(?<=^|[\s[{,])(?:"(?:[^"\\\n]|\\.)*"|'[^'\n]*')|^[-\u00a0 ]+|[\u00a0 ]+/gm;

/** No-break spaces that indent or separate become spaces. Those in quotes or between two words belong to a value. */
function withPlainSpaces(text: string): string {
  return text.replace(SPACING, (run: string, at: number) => {
    if (!run.includes("\u00a0") || /^["']/.test(run)) return run;
    const [before = "\n", after = "\n"] = [text[at - 1], text[at + run.length]];
    const separates = "\n:,[{\"'".includes(before) || "\n:,]}#".includes(after);
    return separates ? run.replaceAll("\u00a0", " ") : run;
  });
}

function invalid(message: string, next: string): HoldfastError {
  return new HoldfastError(ErrorCode.INVALID_ARGUMENT, message.replace(/\s*[\n\r]\s*/g, " "), { next });
}
