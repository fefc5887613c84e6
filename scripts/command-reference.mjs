// Makes the reference of the commands from their own help, after a build:
//   node scripts/command-reference.mjs > docs/reference/commands.md
//   node scripts/command-reference.mjs --man DIRECTORY      writes the manual pages
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildProgram, EXIT_CODES } from "../dist/src/cli/program.js";
import { CONNECTION, examplesOf, GROUPS, notesOf } from "../dist/src/cli/program/help.js";
import { PAGES } from "./configuration-page.mjs";
import { wrapProse } from "./wrap-prose.mjs";

const { version } = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8"));
const program = buildProgram();
const help = program.createHelp();

const GLOBALS = `Every command accepts these options, but not all have an effect on it. The connection options are ${CONNECTION.join(", ")}.`;
const NOTATION = "In a usage line, <name> is required, [name] is optional, and ... may be repeated.";

/** The watchdog takes one argument and has no help of its own. */
const WATCHDOG = {
  name: "holdfast-companion",
  usage: "holdfast-companion <directory>",
  does: "Run the watchdog, which reports a crash of this host's node to the cluster",
  options: [],
  examples: ["holdfast-companion /var/lib/holdfast"],
  notes: [
    "The directory is the node's data directory. The watchdog runs beside the node, as the same user. With it, a failover after a crash does not wait for the node's lease to expire. holdfast install runs it as holdfast-companion.service.",
    "Exit codes: 2 usage, 73 data directory not writable.",
  ],
  isGroup: false,
  globals: [],
  below: [],
};

const paragraphs = (text = "") => text.split("\n\n").flatMap((each) => each.replaceAll("\n", " ") || []);
const optionsOf = (command) =>
  command.options
    .filter((option) => !option.hidden)
    .map((option) => [
      help.optionTerm(option),
      `${help.optionDescription(option)}${option.mandatory ? " (required)" : ""}`,
    ]);

/** What both formats say about a command. `below` has its subcommands at every depth. */
function entryOf(command, parent = "holdfast") {
  const name = `${parent} ${command.name()}`;
  const below = command.commands.map((each) => entryOf(each, name));
  const examples = examplesOf(command);
  const own = examples.filter((line) => !below.some((each) => each.examples.includes(line)));
  const globals = help.visibleGlobalOptions(command).map((option) => option.long);
  const others = globals.filter((flag) => !CONNECTION.includes(flag));
  const effective = others.length < globals.length ? ["the connection options", ...others] : others;
  // A command that only groups others has no effect of its own.
  const isGroup = below.length > 0 && own.length === 0;
  return {
    name,
    usage: help.commandUsage(command),
    does: command.description(),
    options: optionsOf(command),
    examples: own,
    notes: paragraphs(notesOf(command)),
    isGroup,
    globals: isGroup ? [] : effective,
    below: below.flatMap((each) => [each, ...each.below]),
  };
}

const groups = GROUPS.map((group) => [
  group,
  program.commands.filter((each) => each.helpGroup() === `${group}:`).map((each) => entryOf(each)),
]);
const commands = groups.flatMap(([, entries]) => entries);
const pageName = ({ name }) => name.replaceAll(" ", "-");

/** Markdown for plain text. Flags become code. */
const text = (plain) =>
  plain
    .split(/((?<![\w-])--[a-z][a-z-]*)/)
    .map((part, i) => (i % 2 === 1 ? `\`${part}\`` : part.replace(/[\\`*<[|~]|\b_|_\b/g, "\\$&")))
    .join("");

const table = (head, rows) =>
  [head, head.map(() => "---"), ...rows].map((row) => `| ${row.join(" | ")} |`).join("\n");

const optionRow = ([term, says]) => [`\`${term.replaceAll("|", "\\|")}\``, text(says)];
const optionTable = (options) => table(["option", "meaning"], options.map(optionRow));
const shortName = ({ name }) => name.replace(/^holdfast /, "");
/** A command and its subcommands, without those that only group others. */
const runnable = (entry) => [entry, ...entry.below].filter((each) => !each.isGroup);

/** Each option stands once, with the subcommands that take it. */
function sharedOptionTable(entries) {
  const rows = new Map();
  for (const { name, options } of entries)
    for (const option of options) {
      const key = option.join("\n");
      if (!rows.has(key)) rows.set(key, { option, names: [] });
      rows.get(key).names.push(name.split(" ").at(-1));
    }
  return table(
    ["option", "meaning", "for"],
    [...rows.values()].map(({ option, names }) => [...optionRow(option), names.join(", ")]),
  );
}

/** Leaves out the notes and examples of the help, and what only repeats the command's name. */
function section(entry) {
  const all = runnable(entry);
  const usageOf = ({ usage }) => usage.replace(" [options]", "");
  const item = (each) => `- \`${usageOf(each)}\`: ${text(each.does)}.`;
  const hasSubcommands = entry.below.length > 0;
  const blocks = [`## ${entry.name}`, `${text(entry.does)}.`];
  if (hasSubcommands) blocks.push(entry.below.map(item).join("\n"));
  else if (usageOf(entry) !== entry.name) blocks.push(`Usage: \`${usageOf(entry)}\``);
  if (all.some(({ options }) => options.length > 0))
    blocks.push(hasSubcommands ? sharedOptionTable(all) : optionTable(entry.options));
  if (entry === WATCHDOG) blocks.push(...entry.notes.map(text));
  return blocks;
}

function markdown() {
  const link = (entry) => `[${shortName(entry)}](#${pageName(entry)})`;
  const blocks = [
    "# Commands",
    "`holdfast COMMAND --help` adds notes, examples, and the global options that have an effect. This page is made from the program: `scripts/command-reference.mjs`.",
    table(
      ["group", "commands"],
      [...groups, ["Other programs", [WATCHDOG]]].map(([group, all]) => [group, all.map(link).join(", ")]),
    ),
    text(NOTATION),
    "## Global options",
    text(GLOBALS),
    optionTable(optionsOf(program)),
    "## Exit codes",
    table(["code", "meaning"], exitCodes()),
    ...[...commands, WATCHDOG].flatMap(section),
  ];
  return `${blocks.join("\n\n")}\n`;
}

function exitCodes() {
  return [...EXIT_CODES.matchAll(/(\d+) ([^,.]+)/g)].map(([, code, meaning]) => [code, meaning]);
}

/** Without these, roff prints typographic characters that a shell does not understand. */
const ESCAPES = {
  "\\": "\\e",
  "-": "\\-",
  "'": "\\(aq",
  '"': "\\(dq",
  "`": "\\(ga",
  "^": "\\(ha",
  "~": "\\(ti",
};

/** One line of roff for plain text. A dot at its start would be a request. */
const roff = (plain) =>
  plain
    .replace(/[\\\-'"`^~]/g, (character) => ESCAPES[character])
    .replace(/\P{ASCII}/gu, (c) => `\\[u${c.codePointAt(0).toString(16).toUpperCase().padStart(4, "0")}]`)
    .replace(/^\./, "\\&.");

const bold = (plain) => `\\fB${roff(plain)}\\fR`;
const items = (list) => list.flatMap(([term, says]) => [".TP", bold(term), roff(says)]);
const prose = (all) => all.flatMap((each, i) => (i === 0 ? [roff(each)] : [".PP", roff(each)]));
/** Filled, so that a long command wraps in a narrow terminal. */
const commandLines = (all) => all.flatMap((line) => [".IP", roff(line)]);
const part = (heading, lines) => (lines.length > 0 ? [`.SH ${heading}`, ...lines] : []);

/** It has no date, so that one source always gives the same bytes. */
function manualPage(name, does, parts, section = 1) {
  const title = `.TH ${roff(name.toUpperCase())} ${section} "" "Holdfast ${roff(version)}" "Holdfast Manual"`;
  const summary = `${roff(name)} \\- ${roff(does[0].toLowerCase() + does.slice(1))}`;
  return [`${name}.${section}`, [title, ".nh", ".ad l", ...part("NAME", [summary]), ...parts, ""].join("\n")];
}

function commandPage(entry) {
  const description = ({ does, notes, globals }) =>
    prose([`${does}.`, ...notes, ...(globals.length > 0 ? [`Global options: ${globals.join(", ")}.`] : [])]);
  const subcommand = (each) => [
    `.SS "${roff(each.usage)}"`,
    ...description(each),
    ...items(each.options),
    ...(each.examples.length > 0 ? [".PP", "Examples:", ...commandLines(each.examples)] : []),
  ];
  const common = entry === WATCHDOG ? "" : " for the global options and the exit codes";
  return manualPage(pageName(entry), entry.does, [
    ...part("SYNOPSIS", [bold(entry.usage)]),
    ...part("DESCRIPTION", description(entry)),
    ...part("OPTIONS", items(entry.options)),
    ...part("COMMANDS", entry.below.flatMap(subcommand)),
    ...part("EXAMPLES", commandLines(entry.examples)),
    ...part("SEE ALSO", [`${bold("holdfast")}(1)${common}`]),
  ]);
}

const filePageName = ({ file }) => `holdfast-${file}`;
const filePages = Object.values(PAGES).map((page) => `${bold(filePageName(page))}(5)`);

/** The page of a configuration file. Code spans of its Markdown become bold, and links their text. */
function filePage(page) {
  const marked = (markdown) =>
    markdown
      .replace(/\[([^\]]+)\]\([^)]+\)/g, "$1")
      .split("`")
      .map((piece, i) => (i % 2 === 1 ? bold(piece) : roff(piece)))
      .join("");
  const row = (cells) => {
    const [term, ...middle] = cells.slice(0, -1).filter((cell) => cell !== "");
    return [".TP", marked([term, ...middle.map((cell) => `(${cell})`)].join(" ")), marked(cells.at(-1))];
  };
  const block = (each) => {
    if (typeof each === "string") return [".PP", marked(each)];
    return each.example ? [".nf", ...each.example.split("\n").map(roff), ".fi"] : each.rows.flatMap(row);
  };
  const blocks = (all) => all.flatMap(block).filter((line, i) => i > 0 || line !== ".PP");
  const others = filePages.filter((name) => !name.includes(roff(page.file)));
  const parts = [
    ...part("DESCRIPTION", blocks(page.intro)),
    ...Object.entries(page.sections).flatMap(([heading, all]) => part(heading.toUpperCase(), blocks(all))),
    ...part("SEE ALSO", [[`${bold("holdfast")}(1)`, ...others].join(", ")]),
  ];
  return manualPage(filePageName(page), page.does, parts, 5);
}

function mainPage() {
  const [summary] = program.description().split(":");
  const listed = (entry) => [".TP", `${bold(pageName(entry))}(1)`, roff(entry.does)];
  return manualPage("holdfast", summary, [
    ...part("SYNOPSIS", [bold(help.commandUsage(program))]),
    ...part("DESCRIPTION", prose([program.description(), NOTATION])),
    ...part(
      "COMMANDS",
      groups.flatMap(([group, entries]) => [`.SS "${roff(group)}"`, ...entries.flatMap(listed)]),
    ),
    ...part("OPTIONS", [roff(GLOBALS), ...items(optionsOf(program))]),
    ...part("EXIT STATUS", items(exitCodes())),
    ...part("SEE ALSO", [[`${bold(WATCHDOG.name)}(1)`, ...filePages].join(", ")]),
  ]);
}

const [flag, directory, ...rest] = process.argv.slice(2);
if (flag === undefined) process.stdout.write(wrapProse(markdown()));
else if (flag === "--man" && directory && rest.length === 0) {
  mkdirSync(directory, { recursive: true });
  for (const [name, page] of [
    mainPage(),
    ...[...commands, WATCHDOG].map(commandPage),
    ...Object.values(PAGES).map(filePage),
  ])
    writeFileSync(join(directory, name), page);
} else {
  process.stderr.write("usage: node scripts/command-reference.mjs [--man DIRECTORY]\n");
  process.exitCode = 2;
}
