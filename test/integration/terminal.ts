import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { until } from "./cluster.js";

const STEP_WITHIN_MS = 60_000;
const END = "END OF STEP";

/** The commands of a page's `console` blocks, each with the lines printed below it. */
export function stepsOf(markdown: string): { command: string; output: string[] }[] {
  return [...markdown.matchAll(/^```console\n(.*?)^```/gms)]
    .flatMap(([, block = ""]) => block.split(/^\$ /m).slice(1))
    .map((step) => step.trimEnd().split("\n"))
    .map(([command = "", ...output]) => ({ command, output }));
}

/**
 * Types the commands into one shell, as a reader would. Each has to succeed, and to print what the page shows, before the next
 * is typed. `local` adapts ports and paths.
 */
export async function typeSteps(
  steps: ReturnType<typeof stepsOf>,
  shell: { readonly cwd: string; readonly env: Readonly<Record<string, string>> },
  local: (text: string) => string,
): Promise<void> {
  const bash = spawn("bash", [], { cwd: shell.cwd, env: { ...process.env, ...shell.env }, detached: true });
  const ended = once(bash, "exit");
  let printed = "";
  for (const stream of [bash.stdout, bash.stderr])
    stream.setEncoding("utf8").on("data", (text: string) => (printed += text));
  // Fencing tokens begin at the date.
  const words = (text: string) => text.replaceAll(/ +/g, " ").replaceAll(/\b\d{16}\b/g, "TOKEN");
  try {
    for (const { command, output } of steps) {
      printed = "";
      bash.stdin.write(`${local(command)}\necho "${END} $?"\n`);
      const [, code] = await until(`"${command}" ends`, STEP_WITHIN_MS, () =>
        new RegExp(`${END} (\\d+)\n`).exec(printed),
      );
      assert.equal(code, "0", `${command}: ${printed}`);
      await until(`"${command}" prints what the page shows`, STEP_WITHIN_MS, () => {
        for (const line of output)
          assert.ok(words(printed).includes(`${words(line)}\n`), `no "${line}" in: ${printed}`);
        return true;
      });
    }
  } finally {
    // The shell leads a process group of its own, with all that it has started.
    process.kill(-(bash.pid ?? assert.fail("the shell has not started")), "SIGKILL");
    await ended;
  }
}
