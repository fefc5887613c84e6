import { Command } from "commander";
import { build, version } from "../runtime/version.js";
import { completionFor, shells } from "./completion.js";
import { printable } from "../wire/format.js";
import { addMoves, addOperations, addSchedule } from "./program/changes.js";
import { addAddresses } from "./program/addresses.js";
import { addCerts } from "./program/certs.js";
import { addCheck, addDebug } from "./program/check.js";
import { addDeploy } from "./program/deploy.js";
import { addDisasters } from "./program/disasters.js";
import { addFiles } from "./program/files.js";
import { addCommand, HELP_LAYOUT } from "./program/help.js";
import { addEvents, addExplain, addFailovers } from "./program/history.js";
import { addImport } from "./program/import.js";
import { addLists } from "./program/lists.js";
import { addLock } from "./program/lock.js";
import { addMembers } from "./program/members.js";
import { addProcesses } from "./program/processes.js";
import { addDomain } from "./program/domain.js";
import { guardRepeats } from "./program/repeats.js";
import { addRun } from "./program/run.js";
import { addShares } from "./program/shares.js";
import { addUsers } from "./program/users.js";
import { usageError } from "./usage-error.js";

/** Those of every command whose help names no others. */
export const EXIT_CODES = `Exit codes: 0 ok, 1 failure, 2 usage, 3 degraded, 4 unavailable or no quorum,
5 precondition failed, 6 nothing to change, 7 outcome unknown, 124 timed out.`;

const AFTER = `
Run "holdfast COMMAND --help" for options and examples. To begin: holdfast up

${EXIT_CODES}`;

/** The whole command line. */
export function buildProgram(): Command {
  const program = new Command("holdfast")
    .description(
      "Clustered file server and failover coordinator: open files, locks and leases survive the failure of a node.",
    )
    .version(build, "-V, --version", "print the version with its build")
    .option("--endpoints <list>", "nodes to contact, host:port,host:port (or HOLDFAST_ENDPOINTS)")
    .option("-o, --output <format>", "table, wide, json or yaml", "table")
    .option(
      "--timeout <duration>",
      "longest wait, such as 500ms or 10s (default: 10s, for files, transfers and drains 120s)",
    )
    .option("--tls-ca <file>", "the cluster's CA certificate (or HOLDFAST_TLS_CA)")
    .option("--tls-cert <file>", "client certificate (or HOLDFAST_TLS_CERT)")
    .option("--tls-key <file>", "client key (or HOLDFAST_TLS_KEY)")
    .option("--stale", "read the contacted node's local state, without a quorum")
    .addHelpText("after", AFTER)
    .configureHelp(HELP_LAYOUT)
    .helpOption("-h, --help", "show this help")
    .exitOverride();
  addProcesses(program);
  addDeploy(program);
  addLists(program);
  addMembers(program);
  addAddresses(program);
  addFailovers(program);
  addEvents(program);
  addExplain(program);
  addCheck(program);
  addDebug(program);
  addFiles(program);
  addShares(program);
  addUsers(program);
  addImport(program);
  addDomain(program);
  addLock(program);
  addRun(program);
  addSchedule(program);
  addMoves(program);
  addOperations(program);
  addDisasters(program);
  addCerts(program);
  addCompletion(program);
  addCommand(program, "version", {
    group: "Inspect",
    does: "Print the version",
    examples: ["holdfast version"],
  }).action(() => void process.stdout.write(`${version}\n`));
  guardRepeats(program);
  errorsInOneLine(program, "holdfast");
  return program;
}

function addCompletion(program: Command): void {
  addCommand(program, "completion <shell>", {
    group: "Maintain",
    does: "Print a completion script for bash, zsh or fish",
    examples: [
      "holdfast completion bash > /etc/bash_completion.d/holdfast",
      'holdfast completion zsh > "${fpath[1]}/_holdfast"',
      "holdfast completion fish > ~/.config/fish/completions/holdfast.fish",
    ],
  }).action((shell: string) => {
    const script = completionFor(shell, program);
    if (script === undefined)
      throw usageError(`there is no completion for ${shell}`, `use one of ${shells.join(", ")}`);
    process.stdout.write(script);
  });
}

/** Prints commander's errors like all others: one line that ends with the next step. */
function errorsInOneLine(command: Command, path: string): void {
  command.configureOutput({
    outputError: (text, write) => {
      const told = text
        .replace(/^error: /, "")
        .trim()
        .replaceAll("\n", " ")
        .replace(/\.$/, "");
      write(`holdfast: ${printable(told)}. Next: ${path} --help\n`);
    },
  });
  for (const each of command.commands) errorsInOneLine(each, `${path} ${each.name()}`);
}
