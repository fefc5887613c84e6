import type { MethodDefinition, ServiceDefinition } from "@grpc/grpc-js";
import { bounded } from "./bounded-decode.js";
import { fileRequests, fileResponses } from "./file-frames.js";
import { v1 } from "./index.js";
import { asBuffer } from "./same-bytes.js";

/** What encodes and decodes one type, as a generated message class does. */
interface Codec {
  /** `shared`: the bytes are read before anything else is encoded, and need no copy. */
  encode(message: never): { finish(shared: boolean): Uint8Array };
  decode(bytes: ReturnType<typeof bounded>): object;
}

/** "unary", or who streams. */
type Streaming = "unary" | "client" | "server" | "both";

type Rows = Record<string, readonly [request: Codec, response: Codec, streaming?: Streaming]>;

function method(service: string, name: string, row: Rows[string]): MethodDefinition<unknown, unknown> {
  const [request, response, streaming = "unary"] = row as unknown as [Codec, Codec, Streaming?];
  const write = (codec: Codec) => (message: unknown) => asBuffer(codec.encode(message as never).finish(true));
  return {
    path: `/holdfast.v1.${service}/${name}`,
    requestStream: streaming === "client" || streaming === "both",
    responseStream: streaming === "server" || streaming === "both",
    requestSerialize: write(request),
    requestDeserialize: (bytes) => request.decode(service === "Peer" ? bytes : bounded(bytes)),
    responseSerialize: write(response),
    responseDeserialize: (bytes) => response.decode(bytes),
    originalName: name.charAt(0).toLowerCase() + name.slice(1),
  };
}

function service(name: string, rows: Rows): ServiceDefinition {
  const definition: Record<string, MethodDefinition<unknown, unknown>> = {};
  for (const [methodName, row] of Object.entries(rows))
    definition[methodName] = method(name, methodName, row);
  return definition as unknown as ServiceDefinition;
}

/** All gRPC services, for servers and clients; keys are the method names of `proto/`. */
export const services = {
  Peer: service("Peer", {
    Link: [v1.PeerFrame, v1.PeerWelcome, "both"],
    InstallSnapshot: [v1.SnapshotChunk, v1.SnapshotProgress, "both"],
  }),
  Coordinator: service("Coordinator", {
    Stream: [v1.CoordinatorRequest, v1.CoordinatorResponse, "both"],
    Execute: [v1.Command, v1.CommandResult],
    Query: [v1.StateQuery, v1.StateAnswer],
    RegisterNode: [v1.RegisterNode, v1.CommandResult],
    ClaimKey: [v1.ClaimKey, v1.CommandResult],
    StoreKey: [v1.StoreKey, v1.CommandResult],
    ReleaseKey: [v1.ReleaseKey, v1.CommandResult],
    HandOverKey: [v1.HandOverKey, v1.CommandResult],
    GetKey: [v1.GetKeyRequest, v1.CommandResult],
    BeginEffect: [v1.BeginEffect, v1.CommandResult],
    FinishEffect: [v1.FinishEffect, v1.CommandResult],
    Heartbeat: [v1.HeartbeatRequest, v1.HeartbeatResponse, "both"],
    ReportEnd: [v1.EndReport, v1.EndReply],
    Watch: [v1.WatchRequest, v1.WatchResponse, "server"],
  }),
  Witness: service("Witness", { Register: [v1.WitnessRequest, v1.WitnessNotice, "server"] }),
  FileService: service("FileService", {
    Session: [fileRequests, fileResponses, "both"],
    OpenSession: [v1.OpenSessionRequest, v1.SessionInfo],
    ResumeSession: [v1.ResumeSessionRequest, v1.SessionInfo],
    CloseSession: [v1.CloseSessionRequest, v1.Done],
    Call: [fileRequests, fileResponses],
    Open: [v1.OpenRequest, v1.OpenReply],
    Reconnect: [v1.ReconnectRequest, v1.OpenReply],
    Close: [v1.CloseRequest, v1.CloseReply],
    Read: [v1.ReadRequest, v1.ReadReply],
    Write: [v1.WriteRequest, v1.WriteReply],
    Lock: [v1.LockRequest, v1.LockReply],
    Stat: [v1.StatRequest, v1.StatReply],
    List: [v1.ListRequest, v1.ListReply],
    Rename: [v1.RenameRequest, v1.Done],
    Remove: [v1.RemoveRequest, v1.Done],
    MakeDirectory: [v1.MakeDirectoryRequest, v1.Done],
  }),
  Locks: service("Locks", {
    Acquire: [v1.AcquireRequest, v1.AcquireReply],
    Renew: [v1.RenewRequest, v1.RenewReply],
    Release: [v1.ReleaseRequest, v1.ReleaseReply],
    Observe: [v1.ObserveRequest, v1.ObserveReply, "server"],
    Stream: [v1.LocksRequest, v1.LocksReply, "both"],
  }),
  Keys: service("Keys", { Serve: [v1.KeysRequest, v1.KeysReply, "both"] }),
  Admin: service("Admin", {
    GetStatus: [v1.GetStatusRequest, v1.NodeState],
    ListNodes: [v1.ListRecordsRequest, v1.ListNodesReply],
    ListSessions: [v1.ListRecordsRequest, v1.ListSessionsReply],
    ListHandles: [v1.ListRecordsRequest, v1.ListHandlesReply],
    ListLocks: [v1.ListRecordsRequest, v1.ListLocksReply],
    ListWaits: [v1.ListRecordsRequest, v1.ListWaitsReply],
    ListKeys: [v1.ListKeysRequest, v1.ListKeysReply],
    ListEvents: [v1.ListEventsRequest, v1.EventsChunk, "server"],
    ListFailovers: [v1.ListRecordsRequest, v1.ListFailoversReply],
    ListOperations: [v1.ListRecordsRequest, v1.ListOperationsReply],
    PlanTransfer: [v1.TransferRequest, v1.TransferPlan],
    Transfer: [v1.TransferRequest, v1.OperationRecord],
    FindLocksAndKeys: [v1.FindRequest, v1.FindReply],
    GetLock: [v1.GetLockRequest, v1.NamedLockState],
    ResumeGrants: [v1.ResumeGrants, v1.CommandResult],
    RecallLock: [v1.RecallLock, v1.CommandResult],
    CancelOperation: [v1.OperationRequest, v1.OperationRecord],
    ScheduleNode: [v1.ScheduleNode, v1.CommandResult],
    RemoveServer: [v1.RemoveServerRequest, v1.RemoveServerReply],
    RemoveKeys: [v1.RemoveKeys, v1.CommandResult],
    DropIntents: [v1.DropIntents, v1.CommandResult],
    MoveLeader: [v1.MoveLeaderRequest, v1.MoveLeaderReply],
    MoveAddresses: [v1.MoveAddressesRequest, v1.MoveAddressesReply],
    ListMembers: [v1.ListRecordsRequest, v1.ListMembersReply],
    ChangeMembers: [v1.ChangeMembersRequest, v1.ListMembersReply],
    CloseHandle: [v1.ForceClose, v1.CommandResult],
    Explain: [v1.ExplainRequest, v1.ExplainReply],
    PauseTakeovers: [v1.PauseTakeovers, v1.CommandResult],
    SaveSnapshot: [v1.SaveSnapshotRequest, v1.SnapshotPiece, "server"],
    ListUsers: [v1.ListRecordsRequest, v1.ListUsersReply],
    LookUpIds: [v1.LookUpIdsRequest, v1.LookUpIdsReply],
    ChangeUser: [v1.ChangeUserRequest, v1.ChangeUserReply],
    ImportUsers: [v1.ImportUsersRequest, v1.ImportUsersReply],
    ListShares: [v1.ListRecordsRequest, v1.ListSharesReply],
    ChangeShare: [v1.ChangeShareRequest, v1.ChangeShareReply],
    ListSpace: [v1.ListSpaceRequest, v1.ListSpaceReply],
    ReadAudit: [v1.ReadAuditRequest, v1.ReadAuditReply],
    ListDirectories: [v1.ListDirectoriesRequest, v1.ListDirectoriesReply],
    CreateDirectory: [v1.CreateDirectoryRequest, v1.CreateDirectoryReply],
    LookUpOwners: [v1.LookUpOwnersRequest, v1.LookUpOwnersReply],
  }),
} as const;
