import { createInterface } from "node:readline/promises";
import { Writable } from "node:stream";
import { text } from "node:stream/consumers";
import { checkPassword } from "../../admin/users.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { usageError } from "../usage-error.js";

/** Asks twice without showing what is typed, or reads the first line of standard input without a terminal. */
export async function newPassword(name: string): Promise<string> {
  if (process.stdin.isTTY !== true) {
    const [line = ""] = (await text(process.stdin)).split(/\r?\n/, 1);
    return checkPassword(line, "write it to the command's standard input, in one line");
  }
  const nowhere = new Writable({ write: (_chunk, _encoding, done) => done() });
  const terminal = createInterface({ input: process.stdin, output: nowhere, terminal: true });
  const stop = new AbortController();
  terminal.on("SIGINT", () => stop.abort());
  terminal.on("close", () => stop.abort());
  const ask = async (question: string): Promise<string> => {
    process.stderr.write(question);
    try {
      return await terminal.question("", { signal: stop.signal });
    } catch {
      throw new HoldfastError(ErrorCode.CANCELLED, `the password of ${name} is unchanged`, {
        next: "run the command again to change it",
      });
    } finally {
      process.stderr.write("\n");
    }
  };
  try {
    const first = checkPassword(await ask(`New password for ${name}: `), "type one");
    if ((await ask("Retype it: ")) === first) return first;
  } finally {
    terminal.close();
  }
  throw usageError("the two passwords differ", "run the command again");
}
