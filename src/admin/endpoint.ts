import {
  type Client,
  type ClientReadableStream,
  connectivityState,
  Metadata,
  type ServiceError,
} from "@grpc/grpc-js";
import { clientSecurity } from "../client/connection/grpc-network.js";
import type { ClientTls } from "../client/index.js";
import { type ChannelSecurity, openChannel, OTHER_CA, securityProblem } from "../wire/channels.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { fromServiceError } from "../wire/grpc-errors.js";
import type { Decoded } from "../wire/decoded.js";
import type { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { services } from "../wire/services.js";

/** Requests and answers of the Admin service. */
export interface AdminCalls {
  GetStatus: [v1.IGetStatusRequest, Decoded<v1.INodeState>];
  ListNodes: [v1.IListRecordsRequest, Decoded<v1.IListNodesReply>];
  ListSessions: [v1.IListRecordsRequest, Decoded<v1.IListSessionsReply>];
  ListHandles: [v1.IListRecordsRequest, Decoded<v1.IListHandlesReply>];
  ListLocks: [v1.IListRecordsRequest, Decoded<v1.IListLocksReply>];
  ListWaits: [v1.IListRecordsRequest, Decoded<v1.IListWaitsReply>];
  ListKeys: [v1.IListKeysRequest, Decoded<v1.IListKeysReply>];
  RemoveServer: [v1.IRemoveServerRequest, Decoded<v1.IRemoveServerReply>];
  RemoveKeys: [v1.IRemoveKeys, Decoded<v1.ICommandResult>];
  FindLocksAndKeys: [v1.IFindRequest, Decoded<v1.IFindReply>];
  GetLock: [v1.IGetLockRequest, Decoded<v1.INamedLockState>];
  ResumeGrants: [v1.IResumeGrants, Decoded<v1.ICommandResult>];
  RecallLock: [v1.IRecallLock, Decoded<v1.ICommandResult>];
  DropIntents: [v1.IDropIntents, Decoded<v1.ICommandResult>];
  ListFailovers: [v1.IListRecordsRequest, Decoded<v1.IListFailoversReply>];
  ListOperations: [v1.IListRecordsRequest, Decoded<v1.IListOperationsReply>];
  PlanTransfer: [v1.ITransferRequest, Decoded<v1.ITransferPlan>];
  Transfer: [v1.ITransferRequest, Decoded<v1.IOperationRecord>];
  CancelOperation: [v1.IOperationRequest, Decoded<v1.IOperationRecord>];
  ScheduleNode: [v1.IScheduleNode, Decoded<v1.ICommandResult>];
  PauseTakeovers: [v1.IPauseTakeovers, Decoded<v1.ICommandResult>];
  MoveAddresses: [v1.IMoveAddressesRequest, Decoded<v1.IMoveAddressesReply>];
  MoveLeader: [v1.IMoveLeaderRequest, Decoded<v1.IMoveLeaderReply>];
  ListMembers: [v1.IListRecordsRequest, Decoded<v1.IListMembersReply>];
  ChangeMembers: [v1.IChangeMembersRequest, Decoded<v1.IListMembersReply>];
  CloseHandle: [v1.IForceClose, Decoded<v1.ICommandResult>];
  Explain: [v1.IExplainRequest, Decoded<v1.IExplainReply>];
  ListUsers: [v1.IListRecordsRequest, Decoded<v1.IListUsersReply>];
  LookUpIds: [v1.ILookUpIdsRequest, Decoded<v1.ILookUpIdsReply>];
  ChangeUser: [v1.IChangeUserRequest, Decoded<v1.IChangeUserReply>];
  ImportUsers: [v1.IImportUsersRequest, Decoded<v1.IImportUsersReply>];
  ListShares: [v1.IListRecordsRequest, Decoded<v1.IListSharesReply>];
  ChangeShare: [v1.IChangeShareRequest, Decoded<v1.IChangeShareReply>];
  ListSpace: [v1.IListSpaceRequest, Decoded<v1.IListSpaceReply>];
  ReadAudit: [v1.IReadAuditRequest, Decoded<v1.IReadAuditReply>];
  ListDirectories: [v1.IListDirectoriesRequest, Decoded<v1.IListDirectoriesReply>];
  LookUpOwners: [v1.ILookUpOwnersRequest, Decoded<v1.ILookUpOwnersReply>];
  CreateDirectory: [v1.ICreateDirectoryRequest, Decoded<v1.ICreateDirectoryReply>];
}

/** Those that are answered by a stream. */
export interface AdminStreams {
  ListEvents: [v1.IListEventsRequest, Decoded<v1.IEventsChunk>];
  SaveSnapshot: [v1.ISaveSnapshotRequest, Decoded<v1.ISnapshotPiece>];
}

// A command line is one client: all its connections prove the same name.
let security: ChannelSecurity = clientSecurity(undefined);

/** From here on connections are made with these certificates; undefined: plain. */
export function useTls(tls: ClientTls | undefined): void {
  useSecurity(clientSecurity(tls));
}

/** The same for a process that has its certificates ready: a node. */
export function useSecurity(own: ChannelSecurity): void {
  security = own;
}

/** The Admin service of one node. */
export class AdminEndpoint {
  private readonly client: Client;
  /** There has been a connection, so a call may have left. */
  private connected = false;

  constructor(
    readonly address: string,
    private readonly metadata = new Metadata(),
  ) {
    const longest = limits.messageBytesMax + 65_536;
    this.client = openChannel(address, security, { "grpc.max_receive_message_length": longest });
    this.watch();
  }

  /** Follows the channel's state until it has had a connection once. */
  private watch(): void {
    const channel = this.client.getChannel();
    const state = channel.getConnectivityState(false);
    if (state === connectivityState.READY) this.connected = true;
    else if (state !== connectivityState.SHUTDOWN)
      channel.watchConnectivityState(state, Infinity, () => this.watch());
  }

  /**
   * True when a call that ended with this error may have happened, or happen yet: it may have left, and the node has not said
   * that it did not do it. Its own word for "not in time" does not say that either.
   */
  leavesOpen({ code, extras }: HoldfastError): boolean {
    if (code === ErrorCode.DEADLINE_EXCEEDED) return this.connected;
    return code === ErrorCode.NOT_READY && extras.cause !== undefined && this.connected;
  }

  /**
   * Rejects with HoldfastError. One that gets no connection within `connectMs` is given up before it was sent (NOT_READY): a
   * stopped process has its connections accepted by the kernel, and says nothing on them.
   */
  call<M extends keyof AdminCalls>(
    method: M,
    request: AdminCalls[M][0],
    timeoutMs: number,
    connectMs = Number.POSITIVE_INFINITY,
  ): Promise<AdminCalls[M][1]> {
    const definition = services.Admin[method];
    if (definition === undefined) throw new Error(`no method ${method}`);
    return new Promise((resolve, reject) => {
      let unsent = false;
      const giveUp = (): void => {
        if (this.connected) return;
        unsent = true;
        call.cancel();
      };
      const timer = connectMs < timeoutMs ? setTimeout(giveUp, connectMs) : undefined;
      const call = this.client.makeUnaryRequest(
        definition.path,
        definition.requestSerialize,
        definition.responseDeserialize,
        request,
        this.metadata,
        { deadline: Date.now() + timeoutMs },
        (error: ServiceError | null, response?: object) => {
          clearTimeout(timer);
          if (unsent) reject(new HoldfastError(ErrorCode.NOT_READY, "connection timed out"));
          else if (error !== null && !this.connected && securityProblem(security, Date.now()) !== "")
            reject(new HoldfastError(ErrorCode.NOT_READY, securityProblem(security, Date.now())));
          else if (error !== null) reject(plain(fromServiceError(error)));
          else resolve(response as AdminCalls[M][1]);
        },
      );
    });
  }

  /** `timeoutMs` infinite: until it is cancelled. */
  stream<M extends keyof AdminStreams>(
    method: M,
    request: AdminStreams[M][0],
    timeoutMs: number,
  ): ClientReadableStream<AdminStreams[M][1]> {
    const definition = services.Admin[method];
    if (definition === undefined) throw new Error(`no method ${method}`);
    return this.client.makeServerStreamRequest(
      definition.path,
      definition.requestSerialize,
      definition.responseDeserialize as (bytes: Buffer) => AdminStreams[M][1],
      request,
      Number.isFinite(timeoutMs) ? { deadline: Date.now() + timeoutMs } : {},
    );
  }

  close(): void {
    this.client.close();
  }
}

const REASONS: readonly (readonly [RegExp, string])[] = [
  [/ECONNREFUSED/, "connection refused"],
  [/ENOTFOUND|Name resolution failed/, "its name cannot be resolved"],
  [/EHOSTUNREACH|ENETUNREACH/, "no route to host"],
  [/ECONNRESET|Connection dropped/, "the connection was lost"],
  [
    /Failed to connect/,
    "it accepts the connection but does not respond: if the cluster uses TLS, give --tls-ca, --tls-cert and --tls-key",
  ],
  [/self.signed certificate|unable to verify|certificate signature failure/, OTHER_CA],
  [/Protocol error/, "the server there does not speak gRPC"],
  [/waiting for|Deadline exceeded/i, "no response in time"],
  [/No connection established. Last error: null/, "no connection"],
];

/** The transport's words for a node that cannot be reached, made short enough for a row of a table. */
export function plain(error: HoldfastError): HoldfastError {
  if (error.code !== ErrorCode.NOT_READY && error.code !== ErrorCode.DEADLINE_EXCEEDED) return error;
  // What has no cause is the node's own word.
  if (error.extras.cause === undefined) return error;
  const reason = REASONS.find(([pattern]) => pattern.test(error.message))?.[1];
  return reason === undefined
    ? error
    : new HoldfastError(error.code, reason, { ...error.extras, cause: error });
}
