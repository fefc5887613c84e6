import { Command } from "commander";
import { version } from "../runtime/version.js";
import { completionFor, shells } from "./completion.js";
import { printable } from "../wire/format.js";
import { addMoves, addOperations, addSchedule } from "./program/changes.js";
import { addCerts } from "./program/certs.js";
import { addCheck, addDebug } from "./program/check.js";
import { addDisasters } from "./program/disasters.js";
import { addFiles } from "./program/files.js";
import { addEvents, addExplain, addFailovers } from "./program/history.js";
import { addLists } from "./program/lists.js";
import { addLock } from "./program/lock.js";
import { addMembers } from "./program/members.js";
import { addProcesses } from "./program/processes.js";
import { addUsers } from "./program/users.js";
import { usageError } from "./usage-error.js";

const EXIT_TABLE = `
Exit codes: 0 ok, 1 failure, 2 usage, 3 degraded, 4 unavailable or no quorum,
5 precondition (the world has moved), 6 already so, 7 outcome unknown,
124 timed out.`;

const COMPLETION_HELP = `
bash: holdfast completion bash > /etc/bash_completion.d/holdfast
zsh:  holdfast completion zsh > "\${fpath[1]}/_holdfast"
fish: holdfast completion fish > ~/.config/fish/completions/holdfast.fish`;

/** The whole command line. */
export function buildProgram(): Command {
  const program = new Command("holdfast")
    .description(
      "Clustered failover coordinator: file handles, locks and leases that outlive the server that granted them.",
    )
    .version(version)
    .option("--endpoints <list>", "nodes to ask, host:port,host:port (or HOLDFAST_ENDPOINTS)")
    .option("-o, --output <format>", "table, wide, json or yaml", "table")
    .option("--timeout <duration>", "longest wait, such as 500ms or 10s (default: 10s, for files 120s)")
    .option("--tls-ca <file>", "CA of a cluster that listens with TLS (or HOLDFAST_TLS_CA)")
    .option("--tls-cert <file>", "this client's certificate (or HOLDFAST_TLS_CERT)")
    .option("--tls-key <file>", "its key (or HOLDFAST_TLS_KEY)")
    .option("--stale", "answer from the asked node's own state, without a quorum")
    .addHelpText("after", EXIT_TABLE)
    // A page of a command is read alone: what every command takes stands there too.
    .configureHelp({ showGlobalOptions: true })
    .exitOverride();
  addProcesses(program);
  addLists(program);
  addMembers(program);
  addFailovers(program);
  addEvents(program);
  addExplain(program);
  addCheck(program);
  addDebug(program);
  addFiles(program);
  addUsers(program);
  addLock(program);
  addSchedule(program);
  addMoves(program);
  addOperations(program);
  addDisasters(program);
  addCerts(program);
  addCompletion(program);
  program
    .command("version")
    .description("the same as --version")
    .action(() => void process.stdout.write(`${version}\n`));
  errorsInOneLine(program, "holdfast");
  return program;
}

function addCompletion(program: Command): void {
  program
    .command("completion <shell>")
    .description("a script that lets bash, zsh or fish complete commands and options")
    .addHelpText("after", COMPLETION_HELP)
    .action((shell: string) => {
      const script = completionFor(shell, program);
      if (script === undefined)
        throw usageError(`there is no completion for ${shell}`, `use one of ${shells.join(", ")}`);
      process.stdout.write(script);
    });
}

/** What commander refuses is told like everything else: one line, which ends with the page that helps. */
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
