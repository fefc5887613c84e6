import type { AskedCluster } from "../admin/ask.js";
import type { ClientTls } from "../client/index.js";
import { printableJson, printableLines } from "../wire/format.js";
import { readContextFile } from "./context-file.js";
import { readTls, type TlsFlags } from "./tls.js";
import { millisecondsOf } from "../wire/typed-values.js";
import { usageError } from "./usage-error.js";

export { usageError } from "./usage-error.js";

/** How results are shown. */
export type OutputFormat = "table" | "wide" | "json" | "yaml";

/** What every command needs: where the cluster is, how to print, how long to wait. */
export interface CliContext extends AskedCluster {
  readonly output: OutputFormat;
  /** Of one file operation: long enough for several failovers unless --timeout says otherwise. */
  readonly fileTimeoutMs: number;
  readonly stale: boolean;
  /** Certificates of this client; undefined: the cluster listens without TLS. */
  readonly tls: ClientTls | undefined;
  /** Columns of the terminal, of which a table takes no more. Infinite for a pipe or a file, which get one line for each row. */
  readonly width: number;
  /** Data. Neither this nor `say` lets control characters through, but for newlines and tabs: pass names through `printable`. */
  out(text: string): void;
  /** Talk. */
  say(text: string): void;
}

/** The options that every command takes, as commander reads them. */
export interface GlobalOptions extends TlsFlags {
  readonly endpoints?: string;
  readonly output?: string;
  readonly timeout?: string;
  readonly stale?: boolean;
}

/** For a terminal that does not say how wide it is. */
const USUAL_WIDTH = 80;

/** Endpoints of the local cluster of `holdfast up`. */
export const DEFAULT_ENDPOINTS = "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403";

export const FORMATS: readonly string[] = ["table", "wide", "json", "yaml"] satisfies OutputFormat[];

/** Checks the global options. Flags win over the environment, and that over the context file. */
export function makeContext(
  options: GlobalOptions,
  env: NodeJS.ProcessEnv = process.env,
  contextFile?: string,
): CliContext {
  const output = options.output ?? "table";
  if (!FORMATS.includes(output)) {
    throw usageError(`-o ${output}: there is no such format`, `use one of ${FORMATS.join(", ")}`);
  }
  const saved = contextFile === undefined ? undefined : readContextFile(contextFile);
  const endpoints = parseEndpoints(
    options.endpoints ?? env["HOLDFAST_ENDPOINTS"] ?? saved?.endpoints.join(",") ?? DEFAULT_ENDPOINTS,
  );
  // Its certificates are for its own cluster alone.
  const savedTls = endpoints.some((each) => saved?.endpoints.includes(each)) ? saved?.tls : undefined;
  const isDocument = output === "json" || output === "yaml";
  return {
    endpoints,
    output: output as OutputFormat,
    timeoutMs: parseDuration(options.timeout ?? "10s", "--timeout"),
    fileTimeoutMs: parseDuration(options.timeout ?? "120s", "--timeout"),
    stale: options.stale ?? false,
    tls: readTls(options, env) ?? (savedTls && readTls(savedTls, {})),
    width: process.stdout.isTTY ? Math.max(40, process.stdout.columns || USUAL_WIDTH) : Infinity,
    out: (text) => void process.stdout.write(ended(isDocument ? printableJson(text) : printableLines(text))),
    say: (text) => void process.stderr.write(ended(printableLines(text))),
  };
}

const ended = (text: string): string => (text.endsWith("\n") ? text : `${text}\n`);

function parseEndpoints(text: string): string[] {
  const endpoints = text
    .split(",")
    .map((each) => each.trim())
    .filter((each) => each !== "");
  for (const endpoint of endpoints) {
    const port = /^(?:\[[0-9a-fA-F:]+\]|[A-Za-z0-9._-]+):(\d{1,5})$/.exec(endpoint)?.[1];
    if (port === undefined || Number(port) === 0 || Number(port) > 65_535) {
      throw usageError(
        `endpoint ${JSON.stringify(endpoint)} is not host:port`,
        "write --endpoints host:port,host:port",
      );
    }
  }
  if (endpoints.length === 0)
    throw usageError("the list of endpoints is empty", "write --endpoints host:port,host:port");
  return [...new Set(endpoints)];
}

/** Milliseconds of "250ms", "10s", "2m", "1h"; a bare number counts as seconds. */
export function parseDuration(text: string, flag: string): number {
  const ms = millisecondsOf(/^[\d.]+$/.test(text) ? `${text}s` : text) ?? 0;
  if (ms <= 0) {
    throw usageError(
      `${flag} ${text} is not a duration`,
      `write for example ${flag} 250ms, ${flag} 10s or ${flag} 2m`,
    );
  }
  return ms;
}
