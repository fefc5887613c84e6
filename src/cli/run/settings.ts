import { hostname } from "node:os";
import { isLoopback, isUnspecified, NODE_NAME, NODE_NAME_WORDS, parseAddress } from "../../wire/address.js";
import { limits } from "../../wire/limits.js";
import { parseDuration, usageError } from "../context.js";
import { type KeySource, keySourceOf } from "./key-source.js";
import { ReleaseCall } from "./release-call.js";

/** Options of `holdfast run`. */
export interface RunOptions {
  readonly group: string;
  readonly listen: string;
  readonly advertise?: string;
  readonly name?: string;
  readonly port?: string;
  readonly key?: string;
  readonly release?: string;
  readonly state?: boolean;
  readonly idempotent?: boolean;
  readonly lease: string;
  readonly grace: string;
  readonly hang: string;
  readonly startTimeout: string;
  readonly metrics?: string;
  readonly insecure?: boolean;
}

export interface Address {
  readonly host: string;
  readonly port: number;
}

export type Settings = ReturnType<typeof settingsOf>;

const WAIT_MS_MAX = 3_600_000;

/** Checks the flags. `argv` is the whole line, since the parser takes options from among the app's words too. */
export function settingsOf(
  options: RunOptions,
  words: readonly string[],
  argv: readonly string[],
  hasTls: boolean,
) {
  if (words.length === 0)
    throw usageError("run: there is no app to run", "write holdfast run OPTIONS -- COMMAND");
  if (argv.slice(-words.length).some((word, i) => word !== words[i]))
    throw usageError(
      "run: an option stands among the words of the app",
      "write holdfast run OPTIONS -- COMMAND",
    );
  const listen = addressOf(options.listen, "--listen");
  const address = options.advertise ?? options.listen;
  const { host, port } = addressOf(address, "--advertise");
  if (isUnspecified(host))
    throw usageError(
      `no peer can connect to ${address}`,
      `add --advertise HOST:${port}, with an address of this host`,
    );
  if (!hasTls && !options.insecure && !isLoopback(address))
    throw usageError(
      `requests would travel to ${address} in plain text`,
      "give the group's certificate by --tls-ca, --tls-cert and --tls-key, or add --insecure if the network is trusted",
    );
  const key = keyOf(options);
  const release = releaseOf(options);
  return {
    words,
    group: nameOf(options.group, "--group"),
    name: nameOf(options.name ?? `${hostname().slice(0, 57)}-${port}`, "--name"),
    listen,
    address,
    insecure: options.insecure === true,
    metrics: options.metrics === undefined ? null : addressOf(options.metrics, "--metrics"),
    appPort: appPortOf(options.port, listen),
    /** Null: the app runs at one server only. */
    key,
    release,
    /** Clients use the path of the release call too, with other methods. */
    releasesResource: key?.text === `path:${release?.path.text}`,
    hasState: options.state === true,
    isIdempotent: options.idempotent === true,
    leaseMs: durationOf(options.lease, "--lease", limits.serverLeaseMsMin, limits.serverLeaseMsMax),
    graceMs: durationOf(options.grace, "--grace", 100, WAIT_MS_MAX),
    hangMs: durationOf(options.hang, "--hang", 1_000, WAIT_MS_MAX),
    startMs: durationOf(options.startTimeout, "--start-timeout", 100, WAIT_MS_MAX),
  };
}

function addressOf(text: string, flag: string): Address {
  const address = parseAddress(text);
  if (address?.port) return address;
  throw usageError(`${flag} ${text} is not HOST:PORT`, `write for example ${flag} 10.0.0.1:8800`);
}

function nameOf(text: string, flag: string): string {
  if (NODE_NAME.test(text)) return text;
  throw usageError(`${flag} ${JSON.stringify(text)} is not a valid name`, `use ${NODE_NAME_WORDS}`);
}

/** Zero: any that is free. */
function appPortOf(text: string | undefined, listen: Address): number {
  if (text === undefined) return 0;
  const port = parseAddress(`app:${text}`)?.port;
  if (!port)
    throw usageError(
      `--port ${text} is not a port`,
      "write the port at which the app listens, such as --port 8080",
    );
  if (
    port === listen.port &&
    (isUnspecified(listen.host) || ["127.0.0.1", "localhost"].includes(listen.host))
  )
    throw usageError(
      `--port ${text} is also the port of --listen`,
      "give the app another port than its clients use",
    );
  return port;
}

function keyOf({ key }: RunOptions): KeySource | null {
  const source = key === undefined ? null : keySourceOf(key);
  if (key === undefined || source !== null) return source;
  throw usageError(
    `--key ${key} does not say where a request has its key`,
    "write 'path:/rooms/{id}', header:NAME, query:NAME or cookie:NAME",
  );
}

function releaseOf({ key, release }: RunOptions): ReleaseCall | null {
  if (release === undefined) return null;
  if (key === undefined)
    throw usageError(
      "--release needs --key: without that, the app ends before a peer starts it",
      "add --key, or omit --release",
    );
  const call = ReleaseCall.of(release);
  if (call !== null) return call;
  throw usageError(
    `--release ${JSON.stringify(release)} is not POST, PUT, PATCH or DELETE with a path`,
    "write for example --release 'POST /release/{id}'",
  );
}

function durationOf(text: string, flag: string, minMs: number, maxMs: number): number {
  const ms = Math.round(parseDuration(text, flag));
  if (ms >= minMs && ms <= maxMs) return ms;
  throw usageError(
    `${flag} ${text} is not between ${minMs / 1_000}s and ${maxMs / 1_000}s`,
    `write ${flag} 5s`,
  );
}
