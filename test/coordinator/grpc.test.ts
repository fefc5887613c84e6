import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  Client,
  type ClientDuplexStream,
  type ClientReadableStream,
  credentials,
  makeClientConstructor,
  Metadata,
  Server,
  ServerCredentials,
  type ServiceError,
  status,
} from "@grpc/grpc-js";
import {
  type Coordinator,
  coordinatorDefaults,
  coordinatorHandlers,
  createCoordinator,
  localCoordinatorClient,
} from "../../src/coordinator/index.js";
import { createReplica, replicaDefaults } from "../../src/replica/index.js";
import type { Replica } from "../../src/replica/index.js";
import { nullLog, realClock, realScheduler, type Runtime } from "../../src/runtime/index.js";
import { memoryMeter } from "../../src/testing/memory-runtime.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { createStateMachine } from "../../src/state/index.js";
import { BOOTSTRAP_INDEX, NodeStorage, openStore } from "../../src/storage/index.js";
import type { Transport } from "../../src/transport/api.js";
import { ErrorCode } from "../../src/wire/errors.js";
import { fromServiceError } from "../../src/wire/grpc-errors.js";
import { v1 } from "../../src/wire/index.js";
import { services } from "../../src/wire/services.js";
import { conf } from "../replica/cluster.js";
import { until } from "../until.js";

const runtime: Runtime = {
  clock: realClock,
  scheduler: realScheduler,
  random: Prng.fromSeed(1),
  log: nullLog,
  meter: memoryMeter(),
};

const alone: Transport = {
  setPeers() {},
  send() {},
  flush() {},
  sendSnapshot: () => Promise.resolve(false),
  close: () => Promise.resolve(),
};

type Stream = ClientDuplexStream<v1.ICoordinatorRequest, v1.ICoordinatorResponse>;

type Stub = Client & {
  stream(): Stream;
  watch(request: v1.IWatchRequest): ClientReadableStream<v1.IWatchResponse>;
  storeKey(
    request: v1.IStoreKey,
    done: (error: ServiceError | null, result?: v1.CommandResult) => void,
  ): void;
  getKey(
    request: v1.IGetKeyRequest,
    done: (error: ServiceError | null, result?: v1.CommandResult) => void,
  ): void;
  execute(
    request: v1.ICommand,
    metadata: Metadata,
    options: { deadline: number },
    done: (error: ServiceError | null, result?: v1.CommandResult) => void,
  ): void;
};

/** Commands of one stream, each with its response. */
class Calls {
  readonly #stream: Stream;
  readonly #waiting = new Map<number, (response: v1.ICoordinatorResponse) => void>();

  constructor(stream: Stream) {
    this.#stream = stream;
    stream.on("data", (response: v1.ICoordinatorResponse) => {
      for (const one of response.answers?.length ? response.answers : [response])
        this.#waiting.get(Number(one.id))?.(one);
    });
    stream.on("error", () => {});
  }

  async execute(command: v1.ICommand): Promise<v1.ICommandResult> {
    return (await this.#ask({ command })).result ?? {};
  }

  async query(query: v1.IStateQuery): Promise<v1.IStateAnswer> {
    return (await this.#ask({ query })).answer ?? {};
  }

  close(): void {
    this.#stream.cancel();
  }

  #ask(request: v1.ICoordinatorRequest): Promise<v1.ICoordinatorResponse> {
    const id = this.#waiting.size + 1;
    return new Promise((resolve) => {
      this.#waiting.set(id, resolve);
      this.#stream.write({ ...request, id });
    });
  }
}

describe("coordinator over gRPC", () => {
  let directory = "";
  let replica: Replica;
  let coordinator: Coordinator;
  let server: Server;
  let address = "";
  let stub: Stub;
  let client: Calls;

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-coordinator-"));
    const storage = await NodeStorage.open(await openStore(directory), runtime);
    await storage.initialise(
      { clusterId: "c", name: "n1", raftId: 1, incarnation: 1 },
      conf(1),
      BOOTSTRAP_INDEX,
    );
    replica = await createReplica({
      runtime,
      storage,
      config: { ...replicaDefaults, raftId: 1, name: "n1", clusterId: "c", initialMembers: [], shares: [] },
      createTransport: () => alone,
      createStateMachine,
      diskLow: () => false,
      onFatal: (reason) => assert.fail(reason),
      onExpelled: (rejection) => assert.fail(rejection.message),
    });
    coordinator = createCoordinator({
      runtime,
      replica,
      // Nobody here sends heartbeats: the node must not be declared down while a loaded machine takes its time.
      config: { ...coordinatorDefaults, raftId: 1, name: "n1", clusterId: "c", leaseMs: 600_000 },
    });
    await until("the cluster is initialised", 15_000, () => replica.state.cluster().clusterId === "c");
    server = new Server();
    server.addService(services.Coordinator, coordinatorHandlers(coordinator, realClock));
    const port = await new Promise<number>((resolve, reject) =>
      server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, at) =>
        error ? reject(error) : resolve(at),
      ),
    );
    address = `127.0.0.1:${port}`;
    stub = new (makeClientConstructor(services.Coordinator, "Coordinator"))(
      address,
      credentials.createInsecure(),
    ) as unknown as Stub;
    client = new Calls(stub.stream());
    const node = { name: "fs1", incarnation: 1, grpcAddress: "fs1:1" };
    assert.ok(!(await client.execute({ registerNode: { node } })).error);
  });

  after(async () => {
    client.close();
    stub.close();
    server.forceShutdown();
    coordinator.stop();
    await replica.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  const mine = { node: "fs1", nodeIncarnation: 1 };

  it("claims, stores and reads a key by unary calls, and gives typed errors in the trailer", async () => {
    const claimed = await client.execute({ claimKey: { key: "a", ...mine, state: Buffer.from("0") } });
    const epoch = Number(claimed.key?.epoch);
    const call = <T>(run: (done: (error: ServiceError | null, result?: T) => void) => void) =>
      new Promise<T>((resolve, reject) =>
        run((error, result) => (error ? reject(fromServiceError(error)) : resolve(result as T))),
      );
    const stored = await call<v1.CommandResult>((done) =>
      stub.storeKey({ key: "a", ...mine, epoch, state: Buffer.from("1") }, done),
    );
    assert.ok(Number(stored.revision) > 0);
    const read = await call<v1.CommandResult>((done) => stub.getKey({ key: "a" }, done));
    assert.equal(Buffer.from(read.key?.state ?? []).toString(), "1");
    await assert.rejects(
      call((done) => stub.storeKey({ key: "a", ...mine, epoch: epoch + 5, state: Buffer.from("2") }, done)),
      {
        code: ErrorCode.STALE_EPOCH,
      },
    );
    await assert.rejects(
      call((done) => stub.getKey({ key: "nope" }, done)),
      { code: ErrorCode.UNKNOWN_KEY },
    );
    await assert.rejects(
      call((done) =>
        stub.execute({ advanceTime: {} }, new Metadata(), { deadline: Date.now() + 5_000 }, done),
      ),
      { code: ErrorCode.PERMISSION_DENIED },
    );
  });

  it("answers a thousand pipelined commands of one stream, each its own", async () => {
    const claimed = await client.execute({ claimKey: { key: "s", ...mine } });
    const epoch = Number(claimed.key?.epoch);
    const results = await Promise.all(
      Array.from({ length: 1_000 }, (_, i) =>
        client.execute({ storeKey: { key: "s", ...mine, epoch, state: Buffer.from(String(i)) } }),
      ),
    );
    const revisions = results.map((r) => Number(r.revision));
    assert.ok(results.every((r) => !r.error));
    assert.deepEqual(
      revisions,
      [...revisions].sort((a, b) => a - b),
      "one stream is answered in order of its commands",
    );
    const response = await client.query({ key: "s" });
    assert.equal(Buffer.from(response.keys?.[0]?.state ?? []).toString(), "999");
  });

  it("tells a watch all that happened since a revision, in order, and what comes after", async () => {
    const register = async (name: string): Promise<number> => {
      const node = { name, incarnation: 1, grpcAddress: `${name}:1` };
      return Number((await client.execute({ registerNode: { node } })).revision);
    };
    const first = await register("w0");
    const expected = [await register("w1"), await register("w2")];
    const seen: number[] = [];
    const watch = stub.watch({ fromRevision: first, kinds: ["node-up"] });
    watch.on("error", () => {});
    watch.on("data", ({ events, resync }: v1.IWatchResponse) => {
      assert.ok(!resync);
      seen.push(...(events ?? []).map((event) => Number(event.revision)));
    });
    await until("what was missed came", 15_000, () => seen.length === 2);
    expected.push(await register("w3"));
    await until("the next one came", 15_000, () => seen.length === 3);
    assert.deepEqual(seen, expected);
    watch.cancel();
  });

  it("tells the file node beside it answers and events in the order of the log", async () => {
    const local = localCoordinatorClient(coordinator);
    const heard: (readonly [what: string, revision: number])[] = [];
    const end = local.watch("", {
      onEvents: (events) => heard.push(...events.map((e) => ["event", Number(e.revision)] as const)),
      onResync: () => assert.fail("nothing was lost"),
    });
    const names = Array.from({ length: 50 }, (_, i) => `t${i}`);
    await Promise.all(
      names.map((name) =>
        local.execute({ registerNode: { node: { name, incarnation: 1 } } }, undefined, (response) =>
          heard.push(["answer", Number(response.revision)]),
        ),
      ),
    );
    end();
    assert.equal(heard.filter(([what]) => what === "answer").length, names.length);
    const inOrder = heard.toSorted(([a, x], [b, y]) => x - y || (a === b ? 0 : a === "answer" ? -1 : 1));
    assert.deepEqual(heard, inOrder);
  });

  it("ends a stream of garbage with a gRPC status and serves the next call", async () => {
    const raw = new Client(address, credentials.createInsecure());
    const code = await new Promise<number>((resolve) => {
      raw.makeUnaryRequest(
        "/holdfast.v1.Coordinator/Execute",
        (bytes: Buffer) => bytes,
        (bytes: Buffer) => bytes,
        Buffer.from([0xff, 0xff, 0xff, 0xff, 0xff]),
        (error) => resolve(error?.code ?? status.OK),
      );
    });
    raw.close();
    assert.notEqual(code, status.OK);
    assert.equal((await client.query({ cluster: {} })).cluster?.clusterId, "c");
  });
});
