import { subscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import { logVerbosity, setLogVerbosity } from "@grpc/grpc-js";
import { CommanderError } from "commander";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { rewordError } from "../wire/reword.js";
import { EXIT, exitCodeOf } from "./exit-codes.js";
import { printable } from "../wire/format.js";
import { quoted } from "../wire/shell.js";
import { buildProgram } from "./program.js";

/** Tells an error in one line that ends with the next step; answers the exit code. */
function failed(thrown: unknown, words: readonly string[]): number {
  if (thrown instanceof CommanderError) return thrown.exitCode === 0 ? EXIT.ok : EXIT.usage;
  const error = HoldfastError.from(thrown);
  const next = nextStepOf(error, words);
  const shares = words.flatMap((word) => /^([^:/]+):\//.exec(word)?.[1] ?? []);
  const line = `${error.codeName}: ${rewordError(error.message, shares)}${next === undefined ? "" : `. Next: ${rewordError(next)}`}`;
  process.stderr.write(`holdfast: ${printable(line)}\n`);
  if (process.env["HOLDFAST_DEBUG"] !== undefined) process.stderr.write(`${error.stack ?? ""}\n`);
  return exitCodeOf(error);
}

/** The library advises to ask the session about a call with an unknown outcome. A command's session ends with it. */
function nextStepOf({ code, extras }: HoldfastError, words: readonly string[]): string | undefined {
  if (code !== ErrorCode.OUTCOME_UNKNOWN || extras.requestId === undefined) return extras.next;
  const path = words.findLast((word) => /^[^:/]+:\//.test(word));
  const look = path === undefined ? "look at the file" : `holdfast files stat ${quoted(path)}`;
  return `${look}, before you retry; holdfast status shows an operation that stays pending`;
}

// What grpc-js writes to stderr on its own comes back as an error, in our words.
setLogVerbosity(logVerbosity.NONE);

// A reader that went away (`holdfast events | head`) is no failure of ours.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code === "EPIPE") process.exit(EXIT.ok);
  process.stderr.write(`holdfast: the output cannot be written: ${error.message}\n`);
  process.exit(EXIT.failure);
});

// grpc-js cannot abort a TCP connect. One to a dead host would keep the process for two minutes after its command has ended.
const connecting = new Set<Socket>();
subscribe("net.client.socket", (message) => {
  const { socket } = message as { socket: Socket };
  const settled = () => connecting.delete(socket);
  connecting.add(socket.once("connect", settled).once("close", settled));
});

const words = process.argv.slice(2);
await buildProgram()
  .parseAsync(words, { from: "user" })
  .catch((thrown: unknown) => {
    process.exitCode = failed(thrown, words);
  });
for (const socket of connecting) socket.destroy();
// grpc-js may dial such a host again and again, also for a channel that was closed.
subscribe("net.client.socket", (message) =>
  process.nextTick(() => (message as { socket: Socket }).socket.destroy()),
);
