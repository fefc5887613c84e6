import type {
  Metadata,
  sendUnaryData,
  ServerDuplexStream,
  ServerUnaryCall,
  ServerWritableStream,
  UntypedServiceImplementation,
} from "@grpc/grpc-js";
import type { Runtime } from "../../runtime/api.js";
import { subjectOf } from "../../access/subject.js";
import { operatorIdentity } from "../../auth/identity.js";
import { AS_OPERATOR, provenName } from "../../wire/caller.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { toServiceError } from "../../wire/grpc-errors.js";
import type { v1 } from "../../wire/index.js";
import type { FileNode, PeerInfo } from "../../filenode/api.js";
import { FORWARDED, FORWARDED_FOR, type FileServiceForwarder, ingressOf } from "./forward.js";
import { acquire, type HolderCall, observe, release, renew } from "./lock-holders.js";
import { LockStream } from "./lock-stream.js";
import { serveStream } from "./stream.js";
import { UnaryCalls } from "../stateless-sessions.js";

/** What the FileService stands on. */
export interface FileServiceParts {
  readonly node: FileNode;
  readonly runtime: Runtime;
  /** Who calls, as the transport has authenticated it. */
  readonly principalOf: (call: { readonly metadata: Metadata; getPeer(): string }) => string;
  /** Whether a certificate is that of a node, which may say where its client is. Default: none is. */
  readonly isMember?: (name: string) => boolean;
  /** Passes calls on to owners; null: they are answered NOT_OWNER. */
  readonly forwarder: FileServiceForwarder | null;
}

/** A unary call whose request carries a context. */
interface WithContext {
  context?: v1.ICallContext | null;
}

/** Calls inside a session that have a method of their own: the fields of a FileRequest and a FileResponse that stand for it. */
const IN_SESSION: Readonly<Record<string, readonly [keyof v1.IFileRequest, keyof v1.IFileResponse]>> = {
  CloseSession: ["closeSession", "done"],
  Open: ["open", "open"],
  Reconnect: ["reconnect", "open"],
  Close: ["close", "close"],
  Read: ["read", "read"],
  Write: ["write", "write"],
  Lock: ["lock", "lock"],
  Stat: ["stat", "stat"],
  List: ["list", "list"],
  Rename: ["rename", "done"],
  Remove: ["remove", "done"],
  MakeDirectory: ["makeDirectory", "done"],
};

/** The gRPC handlers of FileService and Locks; `close` lets go of thin clients' sessions. */
export function fileServiceHandlers(parts: FileServiceParts): {
  readonly handlers: UntypedServiceImplementation;
  readonly lockHandlers: UntypedServiceImplementation;
  close(): void;
} {
  const unary = new UnaryCalls(parts.node, parts.runtime);
  const peerOf = (call: { readonly metadata: Metadata; getPeer(): string }): PeerInfo => {
    const principal = parts.principalOf(call);
    // Only a member's call has another principal than its certificate.
    const isPassedOn = (provenName(call) ?? principal) !== principal;
    const [from = call.getPeer()] = isPassedOn ? call.metadata.get(FORWARDED_FOR) : [];
    const ingress = ingressOf(call, parts.isMember ?? (() => false));
    return { principal, address: String(from), ingress, protocol: "grpc" };
  };

  /** A call inside a session: `wrap` makes the stream's form of the request, `pick` takes the reply out of the response. */
  const inSession =
    (
      method: string,
      wrap: (request: WithContext) => v1.IFileRequest,
      pick: (response: v1.IFileResponse) => unknown,
    ) =>
    (call: ServerUnaryCall<WithContext, unknown>, callback: sendUnaryData<unknown>): void => {
      const context = call.request.context ?? {};
      const request = wrap(call.request);
      const deadlineMs = request.deadlineMs || timeLeft(parts.runtime, call.getDeadline());
      respond(call, callback, context, method, async () => {
        const response = await unary.call(peerOf(call), context, { ...request, deadlineMs }, (cancel) => {
          call.on("cancelled", cancel);
        });
        return required(method, pick(response));
      });
    };

  const respond = <Request extends object, Reply>(
    call: ServerUnaryCall<Request, Reply>,
    callback: sendUnaryData<Reply>,
    context: v1.ICallContext,
    method: string,
    run: () => Promise<Reply>,
  ): void => {
    run()
      .catch((error: unknown) => elsewhere(parts, call, context, method, error) as Promise<Reply>)
      .then(
        (reply) => callback(null, reply),
        (error: unknown) => callback(toServiceError(error)),
      );
  };

  const handlers: UntypedServiceImplementation = {
    Session: (call: ServerDuplexStream<v1.FileRequest, v1.FileResponse>) =>
      serveStream(parts.node, asAskedFor(peerOf(call), call), call),
    OpenSession: (call: ServerUnaryCall<v1.OpenSessionRequest, v1.ISessionInfo>, callback: Callback) =>
      respond(call, callback, {}, "OpenSession", () => unary.openSession(peerOf(call), call.request)),
    ResumeSession: (call: ServerUnaryCall<v1.ResumeSessionRequest, v1.ISessionInfo>, callback: Callback) => {
      const context = call.request.context ?? {};
      respond(call, callback, context, "ResumeSession", () => unary.resumeSession(peerOf(call), context));
    },
    Call: inSession(
      "Call",
      (request) => request,
      (response) => response,
    ),
  };
  for (const [method, [body, reply]] of Object.entries(IN_SESSION))
    handlers[method] = inSession(
      method,
      (request) => ({ [body]: request }),
      (response) => response[reply],
    );
  const holderCall = (
    call: Parameters<typeof peerOf>[0] & { on(event: "cancelled", listener: () => void): unknown },
  ): HolderCall => {
    // Its signal is made at the first use, and only a call that waits has one.
    const gone = new AbortController();
    call.on("cancelled", () => gone.abort());
    return {
      node: parts.node,
      peer: peerOf(call),
      runtime: parts.runtime,
      get signal() {
        return gone.signal;
      },
    };
  };
  const ofHolder =
    <Request, Reply>(run: (call: HolderCall, request: Request) => Promise<Reply>) =>
    (call: ServerUnaryCall<Request, Reply>, callback: sendUnaryData<Reply>): void => {
      run(holderCall(call), call.request).then(
        (reply) => callback(null, reply),
        (error: unknown) => callback(toServiceError(error)),
      );
    };
  const streamHolders = async (call: ServerWritableStream<v1.IObserveRequest, v1.IObserveReply>) => {
    for await (const holder of observe(holderCall(call), call.request)) call.write(holder);
    call.end();
  };
  const lockHandlers = {
    Acquire: ofHolder(acquire),
    Renew: ofHolder(renew),
    Release: ofHolder(release),
    Stream: (call: ServerDuplexStream<v1.LocksRequest, v1.ILocksReply>) =>
      void new LockStream(call, holderCall(call)),
    Observe: (call: ServerWritableStream<v1.IObserveRequest, v1.IObserveReply>) =>
      void streamHolders(call).catch((error: unknown) => call.emit("error", toServiceError(error))),
  };
  return { handlers, lockHandlers, close: () => unary.close() };
}

/** Only a stream can ask for an operator's rights: a unary call may have been passed on, with a member's certificate. */
function asAskedFor(peer: PeerInfo, stream: { readonly metadata: Metadata }): PeerInfo {
  if (stream.metadata.get(AS_OPERATOR).length === 0) return peer;
  const checkIdentity = () => {
    const refusal = subjectOf(stream).refusal("operator", "managing the files of all users");
    if (refusal !== null) throw refusal;
  };
  return { ...peer, identity: operatorIdentity(peer.principal), checkIdentity };
}

type Callback = sendUnaryData<v1.ISessionInfo>;

// The owner answers in our place, unless the caller wants to be told where it is, or another node asked us already.
async function elsewhere(
  parts: FileServiceParts,
  call: ServerUnaryCall<object, unknown>,
  context: v1.ICallContext,
  method: string,
  thrown: unknown,
): Promise<unknown> {
  const error = HoldfastError.from(thrown);
  const address = error.code === ErrorCode.NOT_OWNER ? error.extras.owner?.grpcAddress : undefined;
  const passedOn = call.metadata.get(FORWARDED).length > 0;
  if (!address || parts.forwarder === null || context.redirect || passedOn) throw error;
  return parts.forwarder.forward(address, method, call.request, call);
}

function timeLeft(runtime: Runtime, deadline: Date | number): number {
  const at = typeof deadline === "number" ? deadline : deadline.getTime();
  if (!Number.isFinite(at)) return 0;
  return Math.max(1, Math.min(0x7fffffff, Math.round(at - runtime.clock.wallMs())));
}

function required(method: string, reply: unknown): unknown {
  if (reply !== null && reply !== undefined) return reply;
  throw new HoldfastError(
    ErrorCode.INVALID_ARGUMENT,
    `${method}: the request has no body that fits this method`,
  );
}
