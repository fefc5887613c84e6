/**
 * `holdfast/client`: files whose handles outlive servers.
 *
 * ```ts
 * const session = await connect({ nodes: ["127.0.0.1:7401"] });
 * const handle = await session.open("demo:/hello.txt", { disposition: "open-if" });
 * await handle.write(0, new TextEncoder().encode("hello"));
 * await handle.close();
 * await session.close();
 * ```
 */
import type { Runtime } from "../runtime/api.js";
import { programWatchdog } from "../watchdog/program-watchdog.js";
import { SessionEngine } from "./files/engine.js";
import { clientSecurity, GrpcClientNetwork } from "./connection/grpc-network.js";
import type { KeyServerOptions } from "./keys/key-server.js";
import { ResumeKeys } from "./keys/keys.js";
import { type ClientOptions, resolveOptions } from "./connection/options.js";
import { processRuntime } from "./connection/process-runtime.js";
import { leaseThreads } from "./keys/lease-thread.js";
import { Session } from "./session.js";
import type { ClientNetwork } from "./connection/transport-api.js";
import { WitnessWatcher } from "./connection/witness.js";

export type { Watchdog } from "../watchdog/program-watchdog.js";
export { ErrorCode, HoldfastError } from "../wire/errors.js";
export { v1 } from "../wire/index.js";
export { Access, type AccessOption, type DispositionOption, type KindOption } from "./files/access.js";
export type { CallOptions } from "./connection/call.js";
export type { ConnectionState } from "./connection/connection-table.js";
export { processRuntime };
export type { SessionEvents } from "./connection/events.js";
export { GrpcClientNetwork } from "./connection/grpc-network.js";
export {
  Handle,
  type ByteRange,
  type FileAttributes,
  type LockGrant,
  type LockOptions,
} from "./files/handle.js";
export type { KeyCallOptions, KeyLifetime, OnceOptions, OneRequestOptions } from "./keys/key-options.js";
export type { KeyWithoutState, StoredKey } from "./keys/key-records.js";
export type { KeyRequest, ResolveEffect } from "./keys/key-requests.js";
export type {
  AppHandler,
  Http2RequestHandler,
  KeyDiagnostics,
  KeyMiddleware,
  KeyName,
  KeyOfRequest,
  KeyPlugin,
  PluginRequest,
  RequestHandler,
  RoutedKey,
  RouteOptions,
  UpgradeHandler,
} from "./keys/routing/route.js";
export type {
  CloseReason,
  Entries,
  FetchInit,
  KeptTask,
  KeyObject,
  ObjectKey,
  ObjectOptions,
  OpenObject,
  ReadonlyEntries,
  TaskOptions,
} from "./keys/objects/object-api.js";
export type { KeyObjects } from "./keys/objects/objects.js";
export type { KeyServerOptions } from "./keys/key-server.js";
export type { EffectContext, KeyContext } from "./keys/key-tenure.js";
export { NOT_DONE, RequestFailed } from "./keys/key-values.js";
export { ResumeKeys } from "./keys/keys.js";
export type { ClientOptions, ClientTls, ClientTlsFiles } from "./connection/options.js";
export type { LockHolder, ObserveOptions } from "./locks/lock-observers.js";
export type { CheckedLock, GrantedLock, NamedLock, NamedLockOptions } from "./locks/named-lock.js";
export type { NewFile } from "./files/new-directory.js";
export type { Outcome } from "./connection/outcomes.js";
export { parsePath, type FilePath } from "./files/paths.js";
export type { ReadContentOptions, SmallFile } from "./files/read-content.js";
export { Session, type InDirectory, type OpenOptions } from "./session.js";
export type { ClientNetwork, ClientStream, StreamEvents } from "./connection/transport-api.js";
export type { Content, ReadableFile } from "./files/content-source.js";
export type { WriteContentOptions } from "./files/write-content.js";

/**
 * Opens a session with a cluster. Rejects with a HoldfastError that names every node and its reason when none takes it
 * within `deadlineMs`.
 */
export async function connect(options: ClientOptions): Promise<Session> {
  resolveOptions(options);
  const runtime = processRuntime();
  const network = networkOf(runtime, options);
  return connectOver(network, runtime, options, () => network.close());
}

/** The same over another network and another world: simulations, tests. `onEnd` runs once the session is over. */
export async function connectOver(
  network: ClientNetwork,
  runtime: Runtime,
  options: ClientOptions,
  onEnd: () => void = () => {},
): Promise<Session> {
  const settings = resolveOptions(options);
  const engine = new SessionEngine(network, runtime, settings);
  try {
    await engine.connection.open();
    if (settings.witness) new WitnessWatcher(network, runtime, engine.connection);
  } catch (error) {
    onEnd();
    throw error;
  }
  return new Session(engine, runtime, onEnd);
}

/** Resume keys for a file server of one's own; see `ResumeKeys`. Connects at the first call. */
export function connectKeys(options: ClientOptions & KeyServerOptions): ResumeKeys {
  const runtime = processRuntime();
  const settings = resolveOptions(options);
  const network = networkOf(runtime, options);
  const server = { ...options, onLeaseLost: options.onLeaseLost ?? endProcess };
  return new ResumeKeys(network, runtime, settings, server, () => network.close(), leaseThreads(options.tls));
}

/** A server without its lease can serve nothing, and only its end makes a supervisor start it again. 75 is EX_TEMPFAIL. */
function endProcess({ message }: Error): void {
  console.error(`holdfast: this server has lost its lease, and ends: ${message}`);
  process.exit(75);
}

function networkOf({ clock }: Runtime, { tls }: ClientOptions): GrpcClientNetwork {
  return new GrpcClientNetwork(clock, clientSecurity(tls), undefined, programWatchdog(tls));
}
