import { setFlagsFromString } from "node:v8";
import type { CliContext } from "../context.js";
import { inheritedDescriptors } from "../lock/inheritance.js";
import { AppServer } from "../run/app-server.js";
import { freePort } from "../run/ports.js";
import { type RunOptions, settingsOf } from "../run/settings.js";

const STOPPING = ["SIGTERM", "SIGINT", "SIGQUIT"] as const;
/** By these, servers read their settings again or open their logs again. */
const PASSED_ON = ["SIGHUP", "SIGUSR1", "SIGUSR2"] as const;

/** `holdfast run -- COMMAND`: gives an unchanged server failover. */
export async function runApp(
  context: CliContext,
  words: readonly string[],
  options: RunOptions,
): Promise<number> {
  const descriptors = inheritedDescriptors();
  const settings = settingsOf(options, words, process.argv, context.tls !== undefined);
  // Under load, V8 would let garbage grow to several times the heap that the command needs.
  setFlagsFromString("--semi-space-growth-factor=1");
  setFlagsFromString("--heap-growing-percent=50");
  // A message that cannot be written must not end the app.
  process.stderr.on("error", () => {});
  await freePort(settings.listen, "--listen");
  const server = new AppServer(context, settings, descriptors);
  for (const signal of STOPPING) process.on(signal, () => server.end(null));
  for (const signal of PASSED_ON) process.on(signal, () => server.app.process?.signal(signal));
  try {
    return await server.run();
  } finally {
    // Clients may keep their connections for ever. The caller sets the exit code first.
    setImmediate(() => process.exit());
  }
}
