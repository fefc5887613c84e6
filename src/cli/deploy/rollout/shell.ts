/** Runs scripts on other machines, through the system's `ssh`. A script travels on standard input, so no command line has its words. */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { unfit } from "../this-host.js";

/** How a script has ended. */
export interface Outcome {
  readonly ok: boolean;
  readonly stdout: string;
  /** The messages of the machine, or of `ssh`. */
  readonly stderr: string;
}

/** A machine on which scripts for `sh -eu` run. */
export interface Shell {
  /** What messages call the machine. */
  readonly name: string;
  run(script: string): Promise<Outcome>;
}

/** A host's shell, as root. */
export interface HostShell extends Shell {
  /** Copies a file of this machine to PACKAGE_FILE. */
  sendPackage(file: string): Promise<Outcome>;
  /** Starts a script that reads its standard input. The script is in a command line, so it must hold no secret. */
  start(script: string): ChildProcessWithoutNullStreams;
}

export const PACKAGE_DIRECTORY = "/var/cache/holdfast";
export const PACKAGE_FILE = `${PACKAGE_DIRECTORY}/holdfast.deb`;

/** A login may print a greeting before the script's own output. */
const BEGIN = "holdfast-output-begins\n";
/** Without a terminal, a host's script outlives its connection. A host that falls silent ends `ssh` after a minute. */
const SSH_OPTIONS = ["-T", "-oConnectTimeout=20", "-oServerAliveInterval=20"];

/** Text as one word of a script. `quoted` is for people: its `$'...'` is unknown to Debian's `sh`. */
export const word = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** `printf` is built into the shell, so the content is in no process's arguments. `path` is a word of the script. */
export const writeTo = (path: string, content: string | Buffer): string =>
  `printf %s '${Buffer.from(content).toString("base64")}' | base64 -d >${path}`;

/**
 * The shell reads the whole text before it runs any of it, so half a script does nothing. It keeps the script's messages until the
 * end, because a program that wrote them to a lost connection would die halfway.
 */
const wrapped = (script: string) => `main() (
set -eu
PATH=$PATH:/usr/sbin:/sbin
${script}
)
{
printf %s '${BEGIN}'
said=$(main 2>&1 >&3 3>&- </dev/null)
code=$?
[ -z "$said" ] || printf '%s\\n' "$said" >&2
exit $code
} 3>&1
`;

export const localShell: Shell = { name: "this machine", run: (script) => runScript(["sh", "-s"], script) };

/** `login` is `USER@HOST`, or whatever else `ssh` takes. Any user but root needs `sudo` without a password. */
export function sshShell(name: string, login: string): HostShell {
  const sudo = login.startsWith("root@") || !login.includes("@") ? "" : "sudo -n ";
  const ssh = (command: string) => ["ssh", ...SSH_OPTIONS, "--", login, sudo + command];
  return {
    name,
    run: (script) => runScript(ssh("sh -s"), script),
    start: (script) => spawn("ssh", ssh(`sh -c ${word(script)}`).slice(1)),
    async sendPackage(file) {
      const fd = openSync(file, "r");
      const receive = `sh -c 'umask 022 && mkdir -p ${PACKAGE_DIRECTORY} && cat >${PACKAGE_FILE}'`;
      return execute(ssh(receive), fd).finally(() => closeSync(fd));
    },
  };
}

async function runScript(command: readonly string[], script: string): Promise<Outcome> {
  const outcome = await execute(command, wrapped(script));
  const at = outcome.stdout.indexOf(BEGIN);
  // A login that is restricted to another command may succeed without having run the script.
  if (at < 0) return { ok: false, stdout: "", stderr: outcome.stderr || outcome.stdout };
  return { ...outcome, stdout: outcome.stdout.slice(at + BEGIN.length) };
}

/** `input` is a text, or an open file. */
function execute([program = "", ...args]: readonly string[], input: string | number): Promise<Outcome> {
  const child = spawn(program, args, { stdio: [typeof input === "number" ? input : "pipe", "pipe", "pipe"] });
  let [stdout, stderr] = ["", ""];
  child.stdout?.setEncoding("utf8").on("data", (text: string) => (stdout += text));
  child.stderr?.setEncoding("utf8").on("data", (text: string) => (stderr += text));
  // A login that fails reads nothing, and says why by itself.
  child.stdin?.on("error", () => undefined).end(input);
  return new Promise((resolve, reject) => {
    child.once("error", ({ message }) =>
      reject(unfit(`${program} cannot be run: ${message}`, "on Debian, apt install openssh-client")),
    );
    child.once("close", (code) => resolve({ ok: code === 0, stdout, stderr }));
  });
}

/** A script has failed. The command prints the machine's own message, and then stops. */
export class ScriptFailure extends Error {
  constructor(
    readonly machine: string,
    /** Follows "could not". */
    readonly task: string,
    readonly said: string,
  ) {
    super(`${machine}: could not ${task}`);
  }
}

/** The outcome of a script that must succeed. */
export async function succeed(shell: Shell, task: string, script: string): Promise<Outcome> {
  const outcome = await shell.run(script);
  if (!outcome.ok) throw new ScriptFailure(shell.name, task, outcome.stderr);
  return outcome;
}
