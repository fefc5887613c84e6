/** What the blocks of a ganesha.conf export, by ganesha-export-config(8). */
import { resolve } from "node:path";
import { isUnspecified } from "../../../wire/address.js";
import { optionProblem, type Squash } from "../../../wire/export-entries.js";
import { booleanOf, expandNetwork, posixIdOf, wordsOf } from "../../../wire/typed-values.js";
import { type Block, parseBlocks } from "./ganesha-syntax.js";
import {
  type ClientRule,
  type ConfigFile,
  ignored,
  networksOfClients,
  type ServerExport,
  syntaxError,
} from "./server-export.js";

const TRANSLATED = wordsOf(
  "export_id path pseudo clients access_type squash sectype privilegedport anonymous_uid anonymous_gid protocols xprtsec",
);
const SQUASH: readonly (readonly [RegExp, Squash])[] = [
  [/^root(_?id)?(_?squash)?$/, "root"],
  [/^all(_?squash|_?anonymous)?$/, "all"],
  [/^(no_root_squash|none|noidsquash)$/, "none"],
];
/** The backends whose paths are those of this host. */
const LOCAL_FSALS = ["vfs", "xfs", "gpfs", "lustre"];

const within = (parents: readonly Block[], name: string) =>
  parents.flatMap(({ blocks }) => blocks.filter((block) => block.name === name));

/** A parameter of the first of the blocks that has it. */
function parameterOf(blocks: readonly Block[], name: string): Block["parameters"][number] | undefined {
  for (const { parameters } of blocks) {
    const [first, ...others] = parameters.filter((parameter) => parameter.name === name);
    const other = others.find(({ values }) => values.join() !== first?.values.join());
    if (other !== undefined) throw syntaxError(other.where, `${name} is set twice`);
    if (first !== undefined) return first;
  }
  return undefined;
}

const textOf = (blocks: readonly Block[], name: string) => parameterOf(blocks, name)?.values.join();

export function parseGanesha(files: readonly ConfigFile[]): ServerExport[] {
  const tops = files.map(parseBlocks);
  const defaults = within(tops, "export_defaults");
  const bound = textOf(within(tops, "nfs_core_param"), "bind_addr") ?? "::";
  const ofServer = isUnspecified(bound)
    ? []
    : [`Ganesha listens only on ${bound}: choose the nodes' addresses accordingly`];
  const exports = within(tops, "export");
  const ids = exports.map((block) => numberOf(textOf([block], "export_id")?.toLowerCase() ?? ""));
  return exports.flatMap((block, i) => {
    const first = ids[i] === undefined ? block : exports[ids.indexOf(ids[i])];
    const fsal = within([block], "fsal");
    const backend = textOf(fsal, "name")?.toLowerCase() ?? "";
    if (backend === "pseudo") return [];
    const path = backend === "gluster" ? (textOf(fsal, "volpath") ?? "/") : textOf([block], "path");
    if (path === undefined) throw syntaxError(block.where, "this export has no Path");
    const volume = volumeOf(backend, fsal);
    const isDirectory = path.startsWith("/") && (volume !== null || LOCAL_FSALS.includes(backend));
    const own = within([block], "client");
    const clients = own.length > 0 ? own : within(defaults, "client");
    const names = [block, ...clients, ...defaults].flatMap(({ parameters }) =>
      parameters.map(({ name }) => name),
    );
    return {
      path: resolve("/", path),
      volume,
      pseudoPath: resolve("/", textOf([block], "pseudo") ?? path),
      rules: [
        ...clients.flatMap((client) =>
          clientsOf(client).map((each) => ruleOf(each, [client, block, ...defaults])),
        ),
        ruleOf("*", [block, ...defaults]),
      ],
      ...(!isDirectory && {
        problem: `its Path and its FSAL (${backend || "none"}) name no directory that Holdfast can serve`,
      }),
      ...(first !== block && {
        problem: `Ganesha rejects it, since the export at ${first?.where} has the same Export_Id`,
      }),
      notes: [...ofServer, ...ignored(names.filter((name) => !TRANSLATED.includes(name)))],
    };
  });
}

function volumeOf(backend: string, fsal: readonly Block[]): string | null {
  if (backend === "ceph") return textOf(fsal, "filesystem") || "cephfs";
  return backend === "gluster" ? (textOf(fsal, "volume") ?? null) : null;
}

function clientsOf({ parameters }: Block): string[] {
  return parameters.flatMap(({ name, values }) => (name === "clients" ? values.flatMap(wordsOf) : []));
}

/** Numbers are written as in C, and a negative one counts down from 2^32. */
function numberOf(text: string): number | undefined {
  const [, minus, digits] = /^(-?)(0x[\da-f]+|0[0-7]*|[1-9]\d*)$/.exec(text) ?? [];
  if (digits === undefined) return undefined;
  const number = Number(digits.replace(/^0(?=\d)/, "0o"));
  return minus ? 2 ** 32 - number : number;
}

function idOf(text: string, where: string): number | undefined {
  const number = numberOf(text);
  return number === undefined ? undefined : posixIdOf(String(number), where);
}

/** Ganesha also matches a pattern against the client's address as text, so `10.1.*` is a network. */
function networksOf(clients: string): string[] | null {
  // Some versions take this address for every host.
  if (clients === "0.0.0.0") return null;
  const isPrefix = /^((0|[1-9]\d*)\.)+\*(\.\*)*$/.test(clients) && clients.split(".").length <= 4;
  return networksOfClients(isPrefix ? expandNetwork(clients).join() : clients);
}

/** `blocks`: a permission that one does not set comes from the next. */
function ruleOf(clients: string, blocks: readonly Block[]): ClientRule {
  const read = <T>(
    name: string,
    otherwise: string,
    parse: (text: string, where: string) => T | undefined,
  ): T => {
    const { values = [otherwise], where = "" } = parameterOf(blocks, name) ?? {};
    const value = parse(values.join().toLowerCase(), `${where}: ${name}`);
    if (value === undefined) throw syntaxError(where, `${name} cannot be ${JSON.stringify(values.join())}`);
    return value;
  };
  const rule = { clients, networks: networksOf(clients), grant: null };
  const access = read("access_type", "none", (text) => /^(none|r[ow]|mdonly(_ro)?)$/.exec(text)?.[0]);
  if (access === "none") return rule;
  if (access.startsWith("mdonly")) return { ...rule, loss: "access to metadata alone has no equivalent" };
  if (!read("sectype", "sys", wordsOf).includes("sys")) return { ...rule, loss: optionProblem("sec=krb5") };
  if (!read("xprtsec", "none", wordsOf).includes("none"))
    return { ...rule, loss: optionProblem("xprtsec=tls") };
  if (!read("protocols", "4", (text) => /[34]/.test(text)))
    return { ...rule, loss: "its protocol is not NFS" };
  const squash = read("squash", "root", (text) => SQUASH.find(([names]) => names.test(text))?.[1]);
  const id = (name: string) => read(name, "-2", idOf);
  const anonymous = squash === "none" ? {} : { anonUid: id("anonymous_uid"), anonGid: id("anonymous_gid") };
  const secure = read("privilegedport", "false", booleanOf);
  return { ...rule, grant: { readOnly: access === "ro", squash, ...anonymous, secure } };
}
