import type { Command } from "commander";
import { warnOfRepeat } from "../../node/repeat-warning.js";

/**
 * Commander keeps the last value of a flag that is given twice. Lists add up by `collect`. Any other flag gets a warning, and is
 * not rejected: aliases, units and scripts put their defaults in front of the user's words.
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
      warnOfRepeat(option.long ?? option.flags, text);
    });
  }
  for (const each of command.commands) guardRepeats(each);
}
