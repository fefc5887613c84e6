import { lockPath, parseLockName } from "../../wire/named-locks.js";
import { quoted } from "../../wire/shell.js";
import { usageError } from "../context.js";

/** The parser drops `--`, and takes options from anywhere. So only the whole line, `argv`, shows what the user meant as the command. */
export function checkWords(name: string, command: readonly string[], argv: readonly string[]): void {
  if (argv.at(-command.length - 2) === "--" && argv.at(-command.length - 1) === name)
    throw usageError("lock: the name of the lock is missing", "write holdfast lock NAME -- COMMAND");
  // A script with Windows line ends, or a padded variable, would run its job beside the holder.
  if (name !== name.trim() || /\p{Cc}/u.test(name))
    throw usageError(
      `lock ${JSON.stringify(name)}: the name has a control character, or white space at an end`,
      "remove that, and check the line ends of your script",
    );
  if (command.length === 0)
    throw usageError(
      `lock ${name}: there is no command to run`,
      `write holdfast lock ${quoted(name)} -- COMMAND`,
    );
  if (argv.slice(-command.length).some((word, i) => word !== command[i]))
    throw usageError(
      `lock ${name}: an option stands among the words of the command`,
      `write holdfast lock ${quoted(name)} [OPTIONS] -- COMMAND`,
    );
}

/** The name of a lock as the library takes it. */
export function lockTarget(name: string, share: string | undefined): string {
  if (parseLockName(name)?.name !== name || share === undefined) return name;
  if (name.includes("/"))
    throw usageError(`with --share, ${name} is not a valid lock name`, "omit the slashes, or omit --share");
  return `${share}:/${lockPath(name)}`;
}
