import type {
  handleBidiStreamingCall,
  handleServerStreamingCall,
  handleUnaryCall,
  sendUnaryData,
  ServerUnaryCall,
  ServerWritableStream,
  UntypedServiceImplementation,
} from "@grpc/grpc-js";
import { subjectOf } from "../access/subject.js";
import type { Sender } from "../replica/index.js";
import type { Clock, Runtime } from "../runtime/api.js";
import { HoldfastError } from "../wire/errors.js";
import { toServiceError } from "../wire/grpc-errors.js";
import type { v1 } from "../wire/index.js";
import { CallStream } from "./call-stream.js";
import { rejectCommand, rejectOtherName } from "./caller-gate.js";
import type { Coordinator } from "./coordinator.js";
import { KeyStream } from "./key-service/key-stream.js";

type Unary<Request, Response> = handleUnaryCall<Request, Response>;

/** The handlers of `services.Coordinator`. */
export function coordinatorHandlers(coordinator: Coordinator, clock: Clock): UntypedServiceImplementation {
  const deadline = (call: { getDeadline(): Date | number }): number | undefined =>
    monotonicDeadline(call, clock);
  const command =
    <Request>(wrap: (request: Request) => v1.ICommand): Unary<Request, v1.ICommandResult> =>
    (call: ServerUnaryCall<Request, v1.ICommandResult>, callback: sendUnaryData<v1.ICommandResult>) => {
      const wrapped = wrap(call.request);
      const stranger = rejectCommand(subjectOf(call), wrapped, coordinator.state);
      if (stranger !== null) return callback(toServiceError(HoldfastError.fromDetail(stranger)));
      coordinator.executeWith(
        wrapped,
        deadline(call),
        (result) => {
          if (result.error) callback(toServiceError(HoldfastError.fromDetail(result.error)));
          else callback(null, result);
        },
        senderOf(call),
      );
    };
  const handlers = {
    execute: command((request: v1.ICommand) => request),
    registerNode: command((registerNode: v1.IRegisterNode) => ({ registerNode })),
    claimKey: command((claimKey: v1.IClaimKey) => ({ claimKey })),
    storeKey: command((storeKey: v1.IStoreKey) => ({ storeKey })),
    releaseKey: command((releaseKey: v1.IReleaseKey) => ({ releaseKey })),
    handOverKey: command((handOverKey: v1.IHandOverKey) => ({ handOverKey })),
    beginEffect: command((beginEffect: v1.IBeginEffect) => ({ beginEffect })),
    finishEffect: command((finishEffect: v1.IFinishEffect) => ({ finishEffect })),
    query: ((call, callback) => {
      void coordinator
        .queryFor(subjectOf(call), call.request, deadline(call), senderOf(call))
        .then((response) => {
          if (response.error) callback(toServiceError(HoldfastError.fromDetail(response.error)));
          else callback(null, response);
        });
    }) satisfies Unary<v1.IStateQuery, v1.IStateAnswer>,
    getKey: ((call, callback) => {
      void coordinator
        .queryFor(subjectOf(call), { key: call.request.key ?? "" }, deadline(call), senderOf(call))
        .then((response) => {
          const key = response.keys?.[0];
          if (response.error || key === undefined)
            callback(
              toServiceError(HoldfastError.fromDetail(response.error ?? { message: "the key is missing" })),
            );
          else callback(null, { revision: response.revision ?? 0, key });
        });
    }) satisfies Unary<v1.IGetKeyRequest, v1.ICommandResult>,
    stream: ((call) => void new CallStream(coordinator, call)) satisfies handleBidiStreamingCall<
      v1.ICoordinatorRequest,
      v1.ICoordinatorResponse
    >,
    heartbeat: ((call) => {
      const subject = subjectOf(call);
      let last: v1.IHeartbeatRequest | null = null;
      call.on("data", (request: v1.IHeartbeatRequest) => {
        const stranger = rejectOtherName(subject, request.node ?? "", "Heartbeat");
        if (stranger !== null) {
          call.emit("error", toServiceError(HoldfastError.fromDetail(stranger)));
          return;
        }
        last = request;
        coordinator.heartbeatWith(request, (response) => call.writable && call.write(response));
      });
      const ended = (): void => {
        if (last !== null) coordinator.heartbeatsEnded(last.node ?? "", Number(last.incarnation ?? 0));
        last = null;
      };
      call.on("end", () => {
        ended();
        call.end();
      });
      call.on("cancelled", ended);
      call.on("error", ended);
    }) satisfies handleBidiStreamingCall<v1.IHeartbeatRequest, v1.IHeartbeatResponse>,
    reportEnd: ((call, callback) => {
      const { node, secret } = call.request;
      const stranger = node ? rejectOtherName(subjectOf(call), node, "ReportEnd") : null;
      if (stranger !== null) return callback(toServiceError(HoldfastError.fromDetail(stranger)));
      coordinator.reportEnd(node ?? "", secret ?? new Uint8Array(0)).then(
        () => callback(null, {}),
        (error: unknown) => callback(toServiceError(error)),
      );
    }) satisfies Unary<v1.IEndReport, v1.IEndReply>,
    watch: ((call) => serveWatch(coordinator, call)) satisfies handleServerStreamingCall<
      v1.IWatchRequest,
      v1.IWatchResponse
    >,
  };
  return handlers as unknown as UntypedServiceImplementation;
}

/** The handler of `services.Keys`. */
export function keysHandlers(coordinator: Coordinator, runtime: Runtime): UntypedServiceImplementation {
  const serve: handleBidiStreamingCall<v1.KeysRequest, v1.IKeysReply> = (call) =>
    void new KeyStream(coordinator, runtime, call);
  return { serve };
}

/** The unary calls of one connection are one client's. */
function senderOf(call: { readonly cancelled: boolean; getPeer(): string }): Sender {
  return {
    client: call.getPeer(),
    get isGone() {
      return call.cancelled;
    },
  };
}

/** The caller's deadline on the monotonic clock; undefined when it set none. */
function monotonicDeadline(call: { getDeadline(): Date | number }, clock: Clock): number | undefined {
  const deadline = call.getDeadline();
  const wall = typeof deadline === "number" ? deadline : deadline.getTime();
  return Number.isFinite(wall) ? clock.monotonicMs() + (wall - clock.wallMs()) : undefined;
}

function serveWatch(
  coordinator: Coordinator,
  call: ServerWritableStream<v1.IWatchRequest, v1.IWatchResponse>,
): void {
  const watch = coordinator.watchFor(
    subjectOf(call),
    call.request,
    (response) => call.write(response),
    (error) => call.emit("error", toServiceError(HoldfastError.fromDetail(error))),
  );
  call.on("drain", () => watch.resume());
  const end = (): void => coordinator.unwatch(watch);
  call.on("cancelled", end);
  call.on("error", end);
  call.on("close", end);
}
