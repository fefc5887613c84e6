import { parseAddress } from "../../wire/address.js";
import { limits } from "../../wire/limits.js";
import { checkOptions, checkText, invalid } from "./arguments.js";

/** What a program may set when it connects. All times in milliseconds. */
export interface ClientOptions {
  /** Any nodes of the cluster, "host:port"; the others are learned from them. At least one. */
  readonly nodes: readonly string[];
  /** For people: shows up in `holdfast sessions`. */
  readonly clientName?: string;
  /**
   * Names this program across its restarts, for one process at a time. One that crashed and starts again under the same identity
   * gets its files at once: what its former run still holds open is closed when it opens the file again. Without it, others and
   * the program itself wait until the old handles time out.
   */
  readonly identity?: string;
  /** How long a call may take, failovers included, unless the call says otherwise. */
  readonly deadlineMs?: number;
  /**
   * How long the session survives without this client, and its handles too unless their open says otherwise; 60 s by default, from 1 s
   * to 5 minutes.
   */
  readonly sessionTimeoutMs?: number;
  /** Pause before more nodes are tried beside the first one (semantics.md D1). */
  readonly staggerMs?: number;
  /** How many more nodes are tried at once after the stagger. */
  readonly fanout?: number;
  /** Limit of one attempt at one node: dial and session step. */
  readonly attemptTimeoutMs?: number;
  /** A ping goes out after this long without a frame from the node. */
  readonly pingIntervalMs?: number;
  /** A node that sends nothing for this long is given up and the session reconnects. */
  readonly silenceLimitMs?: number;
  /** Calls on the wire at once; more wait in the library. */
  readonly callsInFlightMax?: number;
  /** Connections to the owning node that share the session's calls, 1..32: one of them may break without a pause. */
  readonly channels?: number;
  /** Ask for reports of changes from a node that is not the owner (semantics.md E). */
  readonly witness?: boolean;
  /** Absent: plain connections, for loopback and for networks that are private by other means. */
  readonly tls?: ClientTls & ClientTlsFiles;
}

/** Certificates as PEM texts, for clusters that listen with TLS. The client's own prove its principal. */
export interface ClientTls {
  /** The authority that signed the nodes' certificates; the system's authorities if absent. */
  readonly ca?: string | Uint8Array;
  readonly cert?: string | Uint8Array;
  readonly key?: string | Uint8Array;
}

/** PEM files in place of those texts. They are read for each new connection, so a running client takes up a renewed certificate. */
export interface ClientTlsFiles {
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
}

/** All settings filled in. */
export type ClientSettings = Required<Omit<ClientOptions, "tls">> & {
  /** Of a handle whose open names none; zero: the server's default. */
  readonly handleTimeoutMs: number;
};

const DEFAULTS = {
  clientName: "holdfast-client",
  identity: "",
  deadlineMs: 30_000,
  sessionTimeoutMs: limits.sessionTimeoutMsDefault,
  staggerMs: 250,
  fanout: 2,
  attemptTimeoutMs: 2_000,
  pingIntervalMs: 300,
  silenceLimitMs: 1_000,
  callsInFlightMax: 1_024,
  channels: 1,
  witness: true,
} as const;

const OPTIONS = ["nodes", "tls", ...Object.keys(DEFAULTS)];
const TLS_OPTIONS = ["ca", "cert", "key", "caFile", "certFile", "keyFile"];

/** A node takes no more channels of one session. */
const CHANNELS_MAX = 32;

/** Fills in the defaults; throws INVALID_ARGUMENT with the value that is wrong. */
export function resolveOptions(options: ClientOptions): ClientSettings {
  checkOptions(options, OPTIONS);
  if (typeof options.tls === "object") checkOptions(options.tls, TLS_OPTIONS);
  const handleTimeoutMs = options.sessionTimeoutMs ?? 0;
  const settings = { ...DEFAULTS, ...withoutUndefined(options), handleTimeoutMs } as ClientSettings;
  if (!Array.isArray(settings.nodes) || settings.nodes.length === 0)
    throw invalid("nodes", settings.nodes, 'name at least one node, as in ["127.0.0.1:7401"]');
  for (const address of settings.nodes) checkAddress(address);
  for (const name of NUMBERS) {
    const value = settings[name];
    if (typeof value !== "number" || Number.isNaN(value) || value <= 0)
      throw invalid(name, value, "a number above zero");
  }
  if (!Number.isInteger(settings.channels) || settings.channels > CHANNELS_MAX)
    throw invalid("channels", settings.channels, `an integer up to ${CHANNELS_MAX}`);
  if (settings.silenceLimitMs < settings.pingIntervalMs * 2)
    throw invalid("silenceLimitMs", settings.silenceLimitMs, "at least twice pingIntervalMs");
  checkText("clientName", settings.clientName);
  checkText("identity", settings.identity);
  if (new TextEncoder().encode(settings.clientName).length > limits.labelBytesMax)
    throw invalid("clientName", settings.clientName, `at most ${limits.labelBytesMax} bytes`);
  const { cert, certFile, key, keyFile } = options.tls ?? {};
  if (((cert ?? certFile) === undefined) !== ((key ?? keyFile) === undefined))
    throw invalid("tls", Object.keys(options.tls ?? {}), "cert and key are required together");
  // One slow node must not use up more than the caller's whole timeout.
  return { ...settings, attemptTimeoutMs: Math.min(settings.attemptTimeoutMs, settings.deadlineMs) };
}

const NUMBERS = [
  "deadlineMs",
  "sessionTimeoutMs",
  "staggerMs",
  "fanout",
  "attemptTimeoutMs",
  "pingIntervalMs",
  "silenceLimitMs",
  "callsInFlightMax",
  "channels",
] as const satisfies readonly (keyof ClientSettings)[];

/** Throws unless `address` is "host:port", an IPv6 host in brackets. */
export function checkAddress(address: string): void {
  if (typeof address !== "string" || !parseAddress(address)?.port)
    throw invalid("nodes", address, 'an address is "host:port", as in "127.0.0.1:7401" or "[::1]:7401"');
}

function withoutUndefined(options: ClientOptions): Partial<ClientOptions> {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
}
