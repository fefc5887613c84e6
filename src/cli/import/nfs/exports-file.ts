/** Reads exports(5). */
import { relative, resolve } from "node:path";
import { isWithin } from "../../../runtime/is-within.js";
import { fieldsOfOptions, optionProblem, ROOT_FSID } from "../../../wire/export-entries.js";
import { wordsOf } from "../../../wire/typed-values.js";
import {
  type ClientRule,
  type ConfigFile,
  ignored,
  networksOfClients,
  type ServerExport,
  syntaxError,
} from "./server-export.js";

/** One client of one line. Without `clients` it is for every host. */
interface Item {
  readonly where: string;
  readonly path: string;
  readonly clients: string;
  readonly options: readonly string[];
}

/** Options without which no client gets more. */
const DISPENSABLE = /^(crossmnt|nohide|acl|pnfs|security_label|(mp|mountpoint|replicas|reexport)(=.*)?)$/;
const TRANSLATED = /^(sec|xprtsec|refer)=/;
/** A comment, a continuation, the end of a line, a word, or a quote that is not closed. */
const TOKEN = /#.*|\\\n|\n|(?:"[^"\n]*"|\\(?!\n)|[^\s"\\])+|"/g;

/** The lines for one directory add up, also across files. */
export function parseExports(files: readonly ConfigFile[]): ServerExport[] {
  const all = files.flatMap(linesOf).flatMap(itemsOf);
  const root = all.find(({ options }) => options.some((option) => ROOT_FSID.test(option)))?.path ?? "/";
  return [...new Set(all.map(({ path }) => path))].map((path) => {
    const items = all.filter((item) => item.path === path);
    return {
      path,
      volume: null,
      pseudoPath: isWithin(root, path) ? `/${relative(root, path)}` : path,
      rules: items.map(ruleOf).sort((a, b) => rankOf(a.clients) - rankOf(b.clients)),
      notes: [
        ...items.flatMap(({ clients, where }) =>
          clients === ""
            ? [
                `${where} exports it to every host, as Linux does where no client comes right before the options`,
              ]
            : [],
        ),
        ...ignored(items.flatMap(({ options }) => options.filter((option) => DISPENSABLE.test(option)))),
      ],
    };
  });
}

function linesOf({ name, text }: ConfigFile): { where: string; words: string[] }[] {
  const lines = [{ where: `${name}:1`, words: [] as string[] }];
  let number = 1;
  for (const [token] of text.matchAll(TOKEN)) {
    if (token === '"') throw syntaxError(`${name}:${number}`, "a quote is not closed");
    if (token.endsWith("\n")) number += 1;
    else if (!token.startsWith("#")) lines.at(-1)?.words.push(unescaped(token.replaceAll('"', "")));
    if (token === "\n") lines.push({ where: `${name}:${number}`, words: [] });
  }
  return lines.filter(({ words }) => words.length > 0);
}

/** An octal escape is one byte of UTF-8. */
export function unescaped(word: string): string {
  return word.replace(/(?:\\[0-3][0-7]{2})+/g, (escapes) => {
    const bytes = escapes.slice(1).split("\\");
    return Buffer.from(bytes.map((digits) => Number.parseInt(digits, 8))).toString();
  });
}

function itemsOf({ where, words: [path = "", ...words] }: { where: string; words: string[] }): Item[] {
  if (!/^\/\P{Cc}*$/u.test(path)) throw syntaxError(where, `${JSON.stringify(path)} is not an absolute path`);
  const defaults: string[] = [];
  const hasClients = words.some((word) => !word.startsWith("-"));
  return (hasClients ? words : [...words, ""]).flatMap((word) => {
    if (word.startsWith("-")) {
      defaults.push(...wordsOf(word.slice(1)));
      return [];
    }
    const [, clients, options = ""] = /^([^()]*)(?:\(([^()]*)\))?$/.exec(word) ?? [];
    if (clients === undefined)
      throw syntaxError(where, `${JSON.stringify(word)} is not CLIENT(OPTIONS), without spaces`);
    return [{ where, path: resolve(path), clients, options: [...defaults, ...wordsOf(options)] }];
  });
}

/** Linux tries hosts, networks, patterns, netgroups and `*`, and within each kind the order of the file. */
function rankOf(clients: string): number {
  if (clients === "*") return 4;
  if (clients.startsWith("@")) return 3;
  if (/[*?[]/.test(clients)) return 2;
  return clients.includes("/") ? 1 : 0;
}

function ruleOf({ where, clients: written, options }: Item): ClientRule {
  const unknown = options.find(
    (option) =>
      optionProblem(option) !== "" && ![ROOT_FSID, DISPENSABLE, TRANSLATED].some((kind) => kind.test(option)),
  );
  if (unknown !== undefined) throw syntaxError(where, `there is no option ${JSON.stringify(unknown)}`);
  const clients = written || "*";
  if (clients.startsWith("gss/"))
    return { clients, networks: [], grant: null, loss: optionProblem("sec=krb5") };
  const networks = networksOfClients(clients);
  const unmet =
    lacking(options, "sec", "sys") ??
    lacking(options, "xprtsec", "none") ??
    options.find((option) => option.startsWith("refer="));
  if (unmet !== undefined)
    return { clients, networks, grant: null, loss: `it has ${unmet}: ${optionProblem(unmet)}` };
  return { clients, networks, grant: fieldsOfOptions(forAuthSys(options), where) };
}

const lists = (option: string, value: string) => option.split(/[=:]/).includes(value);

/** The first option `name=A:B`, if none of that name lists the value. */
function lacking(options: readonly string[], name: string, value: string): string | undefined {
  const named = options.filter((option) => option.startsWith(`${name}=`));
  return named.some((option) => lists(option, value)) ? undefined : named[0];
}

/** Write access and squashing belong to the `sec=` before them. A restriction of an earlier flavor is kept, to be safe. */
function forAuthSys(options: readonly string[]): string[] {
  let [isForSys, wasForSys] = [true, false];
  return options.filter((option) => {
    if (option.startsWith("sec=")) {
      isForSys = lists(option, "sys");
      wasForSys ||= isForSys;
    }
    if (isForSys || !/^r[ow]$|squash$/.test(option)) return true;
    return !wasForSys && !/^(rw|no_)/.test(option);
  });
}
