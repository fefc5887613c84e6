import { spawnSync } from "node:child_process";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { quoted } from "../../wire/shell.js";

const TIMEOUT_MS = 120_000;
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024;

/** What Samba's programs print on stderr although nothing is wrong. */
const CHATTER = /^(Load smb config|Loaded services|Weak crypto|Server role|Ignoring unknown|\s*$)/;

function spawn(program: string, args: readonly string[]) {
  const env = { ...process.env, LC_ALL: "C.UTF-8", TZ: "UTC" };
  return spawnSync(program, args, {
    encoding: "utf8",
    env,
    timeout: TIMEOUT_MS,
    maxBuffer: OUTPUT_BYTES_MAX,
  });
}

/** Runs one of Samba's programs; throws with its complaints if it fails. */
export function run(program: string, ...args: string[]): { output: string; warnings: string[] } {
  const { error, status, stdout, stderr } = spawn(program, args);
  if (error !== undefined)
    throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, `cannot run ${program}: ${error.message}`, {
      next: "run this command on the Samba server, where Samba's programs are installed",
    });
  const warnings = stderr.split("\n").filter((line) => !CHATTER.test(line));
  if (status === 0) return { output: stdout, warnings };
  throw new HoldfastError(
    ErrorCode.PRECONDITION_FAILED,
    `${program} failed: ${warnings.slice(0, 3).join("; ") || `exit code ${status}`}`,
    { next: `as root: ${[program, ...args].map(quoted).join(" ")}` },
  );
}

/** The output of a lookup, trimmed; null if the program is missing or finds nothing. */
export function lookUp(program: string, ...args: string[]): string | null {
  const { status, stdout } = spawn(program, args);
  return status === 0 ? stdout.trim() : null;
}
