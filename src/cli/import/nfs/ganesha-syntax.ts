/** The blocks of a ganesha.conf, with the files that it includes. */
import { dirname, resolve } from "node:path";
import { usageError } from "../../usage-error.js";
import { type ConfigFile, readConfigFile, syntaxError } from "./server-export.js";

/** Names are in lower case. */
export interface Block {
  readonly name: string;
  readonly where: string;
  readonly parameters: {
    readonly name: string;
    readonly where: string;
    readonly values: readonly string[];
  }[];
  readonly blocks: Block[];
}

interface Token {
  readonly text: string;
  readonly where: string;
}

const TOKEN = /#.*|%\w+[^#\n]*|\n|"(?:[^"\\\n]|\\.)*"|'[^'\n]*'|[^\s{}=;,#"']+|\S/g;
const PUNCTUATION = /^[{}=;,"']$/;

const unquoted = (text: string) => text.replace(/^(["'])(.*)\1$/, "$2").replace(/\\(["\\])/g, "$1");

/** The file as one block. */
export function parseBlocks(file: ConfigFile): Block {
  const top: Block = { name: "", where: file.name, parameters: [], blocks: [] };
  const open: Block[] = [];
  // Reversed, so that the next token is at the end.
  const tokens = tokensOf(file, []).reverse();
  const takes = (text: string) => tokens.at(-1)?.text === text && tokens.pop() !== undefined;
  for (let token = tokens.pop(); token !== undefined; token = tokens.pop()) {
    const { text, where } = token;
    const [name, parent] = [text.toLowerCase(), open.at(-1) ?? top];
    if (text === ";" || (text === "}" && open.pop() !== undefined)) continue;
    if (/^\w/.test(text) && takes("{")) {
      const block = { name, where, parameters: [], blocks: [] };
      parent.blocks.push(block);
      open.push(block);
      continue;
    }
    if (!/^\w/.test(text) || parent === top || !takes("="))
      throw syntaxError(where, `${JSON.stringify(text)} begins neither a block nor a parameter of one`);
    const values: string[] = [];
    while (!PUNCTUATION.test(tokens.at(-1)?.text ?? ";")) {
      values.push(unquoted(tokens.pop()?.text ?? ""));
      if (!takes(",")) break;
    }
    if (!takes(";"))
      throw syntaxError(where, `${text} needs commas between its values, and a semicolon after them`);
    parent.parameters.push({ name, where, values });
  }
  const unclosed = open.at(-1);
  if (unclosed !== undefined) throw syntaxError(unclosed.where, "this block is not closed");
  return top;
}

function tokensOf({ name, text: content }: ConfigFile, including: readonly string[]): Token[] {
  let line = 1;
  return [...content.matchAll(TOKEN)].flatMap(([text]) => {
    if (text === "\n") line += 1;
    if (text === "\n" || text.startsWith("#")) return [];
    const where = `${name}:${line}`;
    const [, directive, argument = ""] = /^(%\w+)(.*)/.exec(text) ?? [];
    if (directive === undefined) return [{ text, where }];
    if (directive !== "%include")
      throw usageError(
        `${where}: ${directive} is not followed`,
        "import a copy that has %include, or the text itself, in its place",
      );
    const included = resolve(dirname(name), unquoted(argument.trim()));
    if (including.includes(included)) throw syntaxError(where, `${included} includes itself`);
    return tokensOf(readConfigFile(included), [...including, included]);
  });
}
