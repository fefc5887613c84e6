import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";

const NODE = fileURLToPath(new URL("system-calls-node.js", import.meta.url));

/** All system calls on the share, with those that open and close a directory. One fsync of a create and a rename is the name log's. */
const BUDGETS = {
  create: { calls: 27, fsyncs: 4 },
  read: { calls: 18, fsyncs: 0 },
  rename: { calls: 14, fsyncs: 2 },
  delete: { calls: 20, fsyncs: 1 },
};

/** The command that serves an empty directory under strace, which does not see what goes through io_uring. */
export function tracing(share: string, log: string): string[] {
  const strace = ["strace", "-f", "-y", "--seccomp-bpf", "-e", "trace=%file,%desc", "-o", log];
  return [...strace, "-E", "UV_USE_IO_URING=0", process.execPath, NODE, share];
}

/** Declares a test for each operation. `trace` runs that command once, and returns the share and the log's text. */
export function systemCallCases(trace: () => Promise<{ share: string; text: string }>): void {
  let share: string;
  let text: string;
  before(async () => void ({ share, text } = await trace()));

  for (const [operation, budget] of Object.entries(BUDGETS))
    it(`${operation}: at most ${budget.calls} system calls`, () => {
      const lines = text.split(`"/begin ${operation}"`)[1]?.split('"/end"')[0]?.split("\n") ?? [];
      const calls = lines
        .filter(
          (line) => /^\d+ +\w+\(/.test(line) && (line.includes(share) || line.includes('"/proc/self/fd/')),
        )
        // The test's own look at the descriptors.
        .filter((line) => !/readlink.*"\/proc\/self\/fd\/\d+"/.test(line));
      const shown = `${calls.length} calls:\n${calls.join("\n")}`;
      assert.ok(calls.length > 0 && calls.length <= budget.calls, shown);
      assert.equal(calls.filter((call) => / f(data)?sync\(/.test(call)).length, budget.fsyncs, shown);
    });
}
