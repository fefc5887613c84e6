import { type Command, type CommandOptions, Help, type Option } from "commander";

/** The headings of `holdfast --help`, in the order shown. */
export const GROUPS = ["Try", "Inspect", "Files and users", "Maintain", "Recover"] as const;

/** The global options that say how to reach a cluster. */
export const CONNECTION = ["--endpoints", "--timeout", "--tls-ca", "--tls-cert", "--tls-key"];

/** The global options that have an effect on each kind of command. Every command accepts all of them. */
const GLOBALS = {
  none: [],
  output: ["--output"],
  cluster: CONNECTION,
  "cluster+output": [...CONNECTION, "--output"],
  query: [...CONNECTION, "--output", "--stale"],
} satisfies Record<string, readonly string[]>;

/** What `--help` says about a command. */
export interface CommandHelp {
  /** Begins with a capitalized verb; no full stop. */
  readonly does: string;
  /** Whole command lines. A command without any shows the first of each subcommand. */
  readonly examples?: readonly string[];
  /** Required of top-level commands. */
  readonly group?: (typeof GROUPS)[number];
  /** Default: those of the parent, or none. */
  readonly globals?: keyof typeof GLOBALS;
  /** Printed below the examples. */
  readonly notes?: string;
}

const helpOf = new WeakMap<Command, CommandHelp>();

/** Adds a command with its help. `syntax` is commander's: `add <name> [hosts...]`. */
export function addCommand(
  parent: Command,
  syntax: string,
  help: CommandHelp,
  options?: CommandOptions,
): Command {
  const command = parent.command(syntax, options).description(help.does);
  helpOf.set(command, help);
  if (help.group !== undefined) command.helpGroup(`${help.group}:`);
  return command.addHelpText("after", () => {
    const examples = ["", "Examples:", ...examplesOf(command).map((line) => `  ${line}`)];
    return [...examples, ...(help.notes === undefined ? [] : ["", help.notes])].join("\n");
  });
}

/** The examples that a command's help shows. */
export function examplesOf(command: Command): readonly string[] {
  return helpOf.get(command)?.examples ?? command.commands.flatMap((each) => examplesOf(each).slice(0, 1));
}

/** The text below a command's examples. */
export const notesOf = (command: Command): string | undefined => helpOf.get(command)?.notes;

function globalsOf(command: Command | null): readonly string[] {
  if (command === null) return [];
  const kind = helpOf.get(command)?.globals;
  return kind === undefined ? globalsOf(command.parent) : GLOBALS[kind];
}

/** Whether a command talks to the cluster that `--endpoints` or a context file names. */
export const usesEndpoints = (command: Command): boolean => globalsOf(command).includes("--endpoints");

const rootOf = (command: Command): Command => (command.parent === null ? command : rootOf(command.parent));

/** Lays a page out as usage, commands by group, options, and the global options that apply. */
function formatHelp(command: Command, helper: Help): string {
  const width = helper.padWidth(command, helper);
  const item = (term: string, text: string) => helper.formatItem(term, width, text, helper);
  const section = (heading: string, items: string[]) => helper.formatItemList(heading, items, helper);
  const options = (heading: string, list: Option[]) =>
    section(
      heading,
      list.map((each) => item(helper.optionTerm(each), helper.optionDescription(each))),
    );
  const commands = (heading: string) =>
    section(
      heading,
      command.commands
        .filter((each) => (each.helpGroup() || "Commands:") === heading)
        .map((each) => item(helper.subcommandTerm(each), each.description())),
    );
  return [
    `Usage: ${helper.commandUsage(command)}`,
    "",
    helper.boxWrap(command.description(), helper.helpWidth ?? 80),
    "",
    ...[...GROUPS, "Commands"].flatMap((group) => commands(`${group}:`)),
    ...options("Options:", helper.visibleOptions(command)),
    ...options("Global options:", helper.visibleGlobalOptions(command)),
  ].join("\n");
}

/** For `configureHelp` of the program; its commands inherit it. */
export const HELP_LAYOUT: Partial<Help> = {
  formatHelp,
  visibleGlobalOptions: (command) =>
    rootOf(command).options.filter((option) => globalsOf(command).includes(option.long ?? "")),
  subcommandTerm: (command) => Help.prototype.subcommandTerm(command).replace(" [options]", ""),
};
