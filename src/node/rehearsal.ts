/**
 * The code of a takeover runs so rarely that it is always new to the engine, and clients would wait while it is compiled. So a node
 * plays one through when it starts: with a state, a share and file nodes of its own, in memory. Nothing of them is kept.
 */
import { setFlagsFromString } from "node:v8";
import { LEAVING } from "../coordinator/index.js";
import type { FileChannel } from "../filenode/api.js";
import { createFileNode, type FileNodeImpl } from "../filenode/file-node.js";
import { LocalCoordinator } from "../memory/local-coordinator.js";
import { MemoryShare } from "../memory/memory-share.js";
import { MemoryVfs } from "../memory/memory-vfs.js";
import { realClock, realRandom, realScheduler, type Runtime } from "../runtime/index.js";
import { nullLog, nullMeter } from "../runtime/null.js";
import { createStateMachine, NEWEST_LEVEL } from "../state/index.js";
import { access } from "../wire/access.js";
import { HoldfastError } from "../wire/errors.js";
import { fileRequests, fileResponses } from "../wire/file-frames.js";
import { FILE_PROTOCOL_VERSION } from "../wire/file-protocol.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";

/** A busy client sends many again. */
const WRITES = 32;
const NAME = "rehearsal";
const LONG_MS = 60_000;

/** A file node, and the client's connection to it. */
interface Player {
  readonly name: string;
  readonly node: FileNodeImpl;
  readonly channel: FileChannel;
}

/** What the client says to get its session and its handle back. */
interface Claim {
  readonly context: v1.ICallContext;
  readonly handle: v1.IReconnectRequest;
}

/** Resolves with the session as its new owner tells of it; rejects when a step is refused. */
export async function rehearseTakeover(scheduler = realScheduler): Promise<v1.ISessionInfo> {
  // Else the engine forgets what it has compiled and not run for a while.
  setFlagsFromString("--no-flush-bytecode");
  const runtime = { clock: realClock, random: realRandom, scheduler, log: nullLog, meter: nullMeter };
  const coordinator = founded();
  const share = new MemoryShare(() => realClock.wallMs());
  const old = await join(runtime, coordinator, share, "old");
  const next = await join(runtime, coordinator, share, "next");
  try {
    const claim = await openFile(old);
    const [session] = await Promise.all([comeBack(next, claim), leave(coordinator, old, next)]);
    return session;
  } finally {
    old.node.close();
    next.node.close();
  }
}

function founded(): LocalCoordinator {
  const coordinator = new LocalCoordinator(createStateMachine());
  const members = [{ raftId: 1, name: NAME, incarnation: 1 }];
  const shares = [{ name: NAME, continuouslyAvailable: true, handleTimeoutMs: LONG_MS }];
  granted(coordinator.apply({ initCluster: { clusterId: NAME, formatVersion: 1, members, shares } }));
  granted(coordinator.apply({ raiseLevel: { level: NEWEST_LEVEL, clusterUid: "0".repeat(32) } }));
  return coordinator;
}

async function join(
  runtime: Runtime,
  coordinator: LocalCoordinator,
  share: MemoryShare,
  name: string,
): Promise<Player> {
  granted(
    coordinator.apply({
      registerNode: { node: { name, incarnation: 1, grpcAddress: `${name}:1`, shares: [NAME] } },
    }),
  );
  const node = createFileNode({
    node: name,
    runtime,
    coordinator: coordinator.client(),
    lease: { incarnation: 1, leftMs: () => LONG_MS, onLost: () => () => undefined },
    shares: new Map([[NAME, new MemoryVfs(share, name)]]),
  });
  await node.start();
  const channel = node.connect({ principal: NAME, address: NAME }, (notice) =>
    fileResponses.encode(notice).finish(),
  );
  return { name, node, channel };
}

async function openFile(owner: Player): Promise<Claim> {
  const client = { clientGuid: realRandom.bytes(limits.guidBytes), protocolVersion: FILE_PROTOCOL_VERSION };
  const { session } = await ask(owner, {
    attach: { open: { ...client, clientName: NAME, timeoutMs: LONG_MS } },
  });
  const file = { path: NAME, createGuid: realRandom.bytes(limits.guidBytes) };
  const { open } = await ask(owner, {
    context: { request: { slot: 0, sequence: 1 } },
    open: {
      ...file,
      share: NAME,
      desiredAccess: access.readData | access.writeData,
      disposition: v1.Disposition.OPEN_IF,
      kind: v1.HandleKind.PERSISTENT,
    },
  });
  return {
    context: { ...client, sessionId: session?.sessionId ?? 0, resumeToken: session?.resumeToken ?? null },
    handle: { ...file, handleId: open?.handle?.persistent ?? null, persistent: true, writing: true },
  };
}

async function leave(coordinator: LocalCoordinator, { name, node }: Player, next: Player): Promise<void> {
  await node.endCalls();
  await node.sendAway(() => next.name);
  const sessionsMax = limits.takeoverSessionsWanted;
  granted(coordinator.apply({ nodeDown: { node: name, incarnation: 1, cause: LEAVING, sessionsMax } }));
}

async function comeBack(owner: Player, claim: Claim): Promise<v1.ISessionInfo> {
  const channelSequence = 1;
  const resume = { context: { ...claim.context, channelSequence }, silentUs: 1 };
  const { session } = await ask(owner, { attach: { resume, reconnects: [claim.handle] } });
  const handle = granted(session?.reconnected?.[0] ?? {}).open?.handle ?? null;
  const again = { context: { channelSequence, replay: true }, deadlineMs: LONG_MS };
  const write = (offset: number) =>
    ask(owner, { ...again, id: 1 + offset, write: { handle, offset, data: Buffer.of(1) } });
  await Promise.all(Array.from({ length: WRITES }, (_, offset) => write(offset)));
  await ask(owner, { ...again, read: { handle, length: WRITES } });
  return session ?? {};
}

/** Through the bytes of the wire, whose code is as new as the rest. */
async function ask({ channel }: Player, request: v1.IFileRequest): Promise<v1.IFileResponse> {
  const response = await channel.call(fileRequests.decode(fileRequests.encode(request).finish()));
  fileResponses.encode(response).finish();
  return granted(response);
}

function granted<T extends { readonly error?: v1.IErrorDetail | null }>(answer: T): T {
  if (answer.error) throw HoldfastError.fromDetail(answer.error);
  return answer;
}
