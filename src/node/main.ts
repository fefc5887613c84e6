import { HoldfastError } from "../wire/errors.js";
import { checkedConfig } from "./check-config.js";
import { loadConfig, type ConfigSources, type NodeConfig } from "./config.js";
import { NODE_EXIT, NodeExitError } from "../runtime/exit-codes.js";
import { startNode, type RunningNode } from "./node.js";
import { crashExit } from "./storage-exits.js";

/**
 * Runs a node until it is told to stop; the process's exit code is NODE_EXIT's. SIGTERM, SIGINT and the end of a parent
 * that started it with a channel stop it in order; a second signal ends it at once. With `stopQuorumWaitMs`, SIGTERM first
 * waits for a quorum of the other voters.
 */
export async function runNode(sources: ConfigSources): Promise<number> {
  let node: RunningNode | undefined;
  let crashed = false;
  let config: NodeConfig | undefined;
  const crash = (thrown: unknown): void => {
    if (crashed) return;
    crashed = true;
    const error = thrown instanceof Error ? thrown : new Error(String(thrown));
    node?.log.error({ error: error.message, stack: error.stack }, "uncaught exception, stopping immediately");
    node?.flushLog();
    const exit = crashExit(error, config);
    say(exit.line);
    // No ordered stop: the state in memory cannot be trusted any more, and the disk is safe at every moment.
    process.exit(exit.exitCode);
  };
  ignoreSignals(() => node);
  process.on("uncaughtException", crash);
  process.on("unhandledRejection", crash);
  try {
    config = loadConfig(sources);
    const { name, listen } = config;
    const waits = config.options.stopQuorumWaitMs > 0;
    const stop = stopRequest(() => (waits ? node?.untilDispensable() : undefined));
    const stopped = new AbortController();
    void stop.then(() => stopped.abort());
    const fatal = (error: NodeExitError): void => {
      say(error.line);
      node?.log.error({ error: error.message }, "stopping immediately");
      node?.flushLog();
      process.exit(error.exitCode);
    };
    node = await startNode(config, fatal, say, sources, stopped.signal);
    say(`${name} listens: gRPC ${listen.grpc}, HTTP ${listen.http}; pid ${process.pid}`);
    // To a parent that asks the ports: from here on it is this process that answers there.
    process.send?.("listening");
    const why = await stop;
    say(`${name} stops: ${why}`);
    await node.stop(why);
    return NODE_EXIT.stopped;
  } catch (thrown) {
    const exit = asExit(thrown);
    node?.log.error({ error: exit.message }, "the node ends");
    node?.flushLog();
    say(exit.line);
    return exit.exitCode;
  }
}

/** Says whether a configuration is right, without starting anything; answers the exit code. */
export function checkNode(sources: ConfigSources): number {
  try {
    for (const line of checkedConfig(sources)) process.stdout.write(`${line}\n`);
    return NODE_EXIT.stopped;
  } catch (thrown) {
    const exit = asExit(thrown);
    say(exit.line);
    return exit.exitCode;
  }
}

/**
 * Signals that would end a process, or open a debugger's port, and mean neither here: a closed terminal, a tool that rotates
 * logs, a slip of the finger. SIGHUP opens the log again, and reads certificates, users and rights.
 */
function ignoreSignals(node: () => RunningNode | undefined): void {
  process.on("SIGHUP", () => node()?.reload());
  for (const signal of ["SIGUSR1", "SIGUSR2"] as const)
    process.on(signal, () => node()?.log.info({ signal }, "signal ignored"));
}

/** Resolves with the reason when the node is asked to stop. SIGTERM counts only after the `delay`, if there is one. */
function stopRequest(delay: () => Promise<void> | undefined): Promise<string> {
  return new Promise((resolve) => {
    let asked = false;
    const ask = (why: string) => {
      if (asked) process.exit(NODE_EXIT.failed);
      asked = true;
      resolve(why);
    };
    let delayed: Promise<void> | undefined;
    process.on("SIGTERM", () => {
      // A kubelet that restarts sends the signal again, which must not end the wait.
      delayed ??= asked ? undefined : delay()?.then(() => (asked ? undefined : ask("SIGTERM")));
      if (delayed === undefined) ask("SIGTERM");
    });
    process.on("SIGINT", () => ask("SIGINT"));
    process.on("disconnect", () => ask("its parent process has exited"));
  });
}

/** Any failure of a start as one line and an exit code. */
function asExit(thrown: unknown): NodeExitError {
  if (thrown instanceof NodeExitError) return thrown;
  if (thrown instanceof HoldfastError) {
    const next = thrown.extras.next ?? "see the node's log";
    return new NodeExitError(NODE_EXIT.failed, thrown.message, next, thrown);
  }
  const error = thrown instanceof Error ? thrown : new Error(String(thrown));
  return new NodeExitError(NODE_EXIT.internal, error.message, "report it with the node's log", error);
}

function say(line: string): void {
  process.stderr.write(`${line}\n`);
}
