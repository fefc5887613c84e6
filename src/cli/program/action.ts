import { type Command, Option } from "commander";
import { useTls } from "../../admin/endpoint.js";
import { findContextFile } from "../context-file.js";
import { makeContext, usageError, type CliContext, type GlobalOptions } from "../context.js";
import { usesEndpoints } from "./help.js";

/**
 * Wraps a command: its context comes from the global options, and what it answers is the process's exit code. A new command loads
 * its modules in `run`: those of all commands take longer than many a command itself.
 */
export function action<Args extends unknown[]>(
  run: (context: CliContext, ...args: Args) => Promise<number>,
): (...args: unknown[]) => Promise<void> {
  return async (...args) => {
    const command = args.at(-1) as Command;
    const contextFile = usesEndpoints(command) ? findContextFile(process.env) : undefined;
    const context = makeContext(command.optsWithGlobals<GlobalOptions>(), process.env, contextFile);
    useTls(context.tls);
    process.exitCode = await run(context, ...(args.slice(0, -1) as Args));
  };
}

/** For an option that may be repeated. */
export const collect = (value: string, before: string[] = []): string[] => [...before, value];

/** A flag's number. `example`: what the error proposes. */
export function count(text: string, flag: string, example = 100): number {
  if (!/^\d{1,15}$/.test(text))
    throw usageError(`${flag} ${text} is not a number`, `write ${flag} ${example}`);
  return Number(text);
}

/** The same, of a flag that asks for so many of something. */
export function atLeastOne(text: string, flag: string): number {
  const number = count(text, flag);
  if (number === 0) throw usageError(`${flag} must be at least 1`, `write ${flag} 100`);
  return number;
}

/** For a command that asks by `consentToHarms`. */
export const yesToHarms = (): Option =>
  new Option("--yes", "do not ask at a terminal, although clients would be harmed");
