import type { Command } from "commander";
import { printable } from "../../wire/format.js";

/**
 * Commander keeps the last value of a flag that is given twice. Lists add up by `collect`; every other flag of a command is
 * rejected. A global option is replaced, with a warning: aliases and scripts put their defaults in front of the user's words.
 */
export function guardRepeats(command: Command): void {
  for (const option of command.options.filter(({ required }) => required)) {
    const key = option.attributeName();
    let before: unknown;
    // Commander's own listener stores the value between these two.
    (command as unknown as NodeJS.EventEmitter).prependListener(`option:${option.name()}`, () => {
      before = command.getOptionValueSource(key) === "cli" ? command.getOptionValue(key) : undefined;
    });
    command.on(`option:${option.name()}`, (text: string) => {
      if (before === undefined || Array.isArray(before) || before === command.getOptionValue(key)) return;
      const twice = `${option.long} is given twice`;
      if (command.parent !== null) command.error(`${twice}, and takes one value`);
      process.stderr.write(`warning: ${twice}, and only ${printable(text)} counts\n`);
    });
  }
  for (const each of command.commands) guardRepeats(each);
}
