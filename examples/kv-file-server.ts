/**
 * A small file server that is not part of Holdfast: it keeps counters in files and loses nothing when it dies. It uses
 * the public Coordinator API alone, by its .proto files, as a server in any other language would.
 *
 *   node kv-file-server.js NAME INCARNATION PORT FOLDER COORDINATOR,COORDINATOR,...
 *   POST /add?client=c&request=7&name=hits&by=5   ->   {"value":5}
 *
 * What makes it safe: one resume key a client; intent, effect, stored answer, outcome, in this order; no write without lease;
 * a sequence number in each command on a key, which its retries keep.
 */
import { open, readFile, rename } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import { credentials, loadPackageDefinition, type Client, type GrpcObject } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";

const [node = "", incarnation = "", port = "", directory = "", list = ""] = process.argv.slice(2);
const me = { node, nodeIncarnation: Number(incarnation) };
const coordinators = list.split(",");

type Effect = { id: number; description: Buffer };
type KeyRecord = { key: string; epoch: number; state: Buffer };
type Result = { key?: KeyRecord; effect?: { effect: Effect }; effects?: Effect[] };
type Done = (error: Error | null, result: Result) => void;
type Call = (request: object, options: { deadline: number }, done: Done) => void;
type Beat = { sequence: number; granted: boolean; majority: boolean; error: { code: number } | null };
interface Stream<Message> {
  write(message: object): void;
  on(event: string, run: (message: Message) => void): void;
}

const definition = loadSync("holdfast/v1/coordinator.proto", { includeDirs: ["proto"], longs: Number });
const { holdfast } = loadPackageDefinition(definition) as unknown as { holdfast: { v1: GrpcObject } };
const Coordinator = holdfast.v1["Coordinator"] as unknown as new (address: string, with_: object) => Client;
const clients = coordinators.map((address) => new Coordinator(address, credentials.createInsecure()));

let commands = 0;
/** A command on a key. The cluster rejects a copy of it that comes after a later one. */
const command = (method: string, request: object) =>
  call(method, { ...me, ...request, sequence: ++commands });

/** One call, at whichever coordinator answers; a rejection has its code, anything else is asked again elsewhere. */
async function call(method: string, request: object): Promise<Result> {
  for (let attempt = 0; ; attempt++) {
    const client = clients[attempt % clients.length] as unknown as Record<string, Call>;
    try {
      return await new Promise<Result>((resolve, reject) =>
        client[method]!(request, { deadline: Date.now() + 2_000 }, (e, r) => (e ? reject(e) : resolve(r))),
      );
    } catch (error) {
      const [, code = ""] = /^\d+ [A-Z_]+: ([A-Z_]+): /.exec((error as Error).message) ?? [];
      if ((code !== "" && code !== "NO_QUORUM" && code !== "NOT_READY") || attempt > 30)
        throw Object.assign(error as Error, { code });
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}

/** The node lease: from the send time of the latest heartbeat that a majority granted, on the monotonic clock. */
const LEASE_MS = 1_000;
const MARGIN_MS = 100;
/** ErrorCode.LEASE_LOST of common.proto: this incarnation was declared down, or will be. */
const LEASE_LOST = 24;
/** "Try again later" of sysexits.h. */
const EXIT_LEASE_LOST = 75;
let leaseUntil = 0;
const sentAt = new Map<number, number>();
const streams = new Set<{ write(beat: object): void }>();

/** Keeps a stream to each address open. Any one of them is enough. */
function keepOpen<Message>(method: string, request: object, take: (message: Message) => void): void {
  const open = (client: Client) => {
    const stream = (client as unknown as Record<string, (request?: object) => Stream<Message>>)[method]!(
      request,
    );
    if (method === "heartbeat") streams.add(stream);
    stream.on("data", take);
    stream.on("error", () => {
      streams.delete(stream);
      setTimeout(() => open(client), 200);
    });
  };
  clients.forEach(open);
}
function takeBeat({ sequence, granted, majority, error }: Beat): void {
  // This incarnation will never serve again. Its supervisor starts the next.
  if (majority && error?.code === LEASE_LOST) process.exit(EXIT_LEASE_LOST);
  if (majority && granted)
    leaseUntil = Math.max(leaseUntil, (sentAt.get(sequence) ?? -Infinity) + LEASE_MS - MARGIN_MS);
}
let beats = 0;
function sendBeats(): void {
  sentAt.set(++beats, performance.now());
  sentAt.delete(beats - 20);
  const beat = { node, incarnation: me.nodeIncarnation, sequence: beats, leaseMs: LEASE_MS, forward: true };
  for (const stream of streams) stream.write(beat);
}
function mustHoldLease(): void {
  if (performance.now() >= leaseUntil)
    throw Object.assign(new Error("no node lease"), { code: "LEASE_LOST" });
}

/** Takes a client's key if nobody alive has it, and finishes first what a dead owner had begun under it. */
async function own(key: string): Promise<KeyRecord> {
  const { key: record } = await command("claimKey", { key, state: Buffer.from("{}") });
  const { effects } = await call("query", { key });
  for (const effect of effects ?? []) await perform(record!, effect);
  return (await command("claimKey", { key })).key!;
}

/** The effect itself, fit to be done twice: the intent says what the file shall hold, not how to change it. */
async function perform(record: KeyRecord, effect: Effect): Promise<number> {
  const plan = JSON.parse(effect.description.toString()) as { request: string; file: string; value: number };
  mustHoldLease();
  const file = await open(join(directory, `${plan.file}.new`), "w");
  await file.writeFile(String(plan.value));
  await file.sync();
  await file.close();
  mustHoldLease();
  await rename(join(directory, `${plan.file}.new`), join(directory, plan.file));
  const state = Buffer.from(JSON.stringify({ request: plan.request, value: plan.value }));
  await command("storeKey", { key: record.key, epoch: record.epoch, state });
  await command("finishEffect", { effectId: effect.id }).catch((error: { code?: string }) => {
    // An earlier copy of the command has finished it.
    if (error.code !== "NO_CHANGE") throw error;
  });
  mustHoldLease();
  return plan.value;
}

async function add(client: string, request: string, name: string, by: number): Promise<number> {
  const key = `kv/${client}`;
  const record = await own(key);
  const last = JSON.parse(record.state.toString()) as { request?: string; value: number };
  if (last.request === request) return last.value;
  const file = `${client}.${name}`;
  const before = Number(await readFile(join(directory, file), "utf8").catch(() => "0"));
  const description = Buffer.from(JSON.stringify({ request, file, value: before + by }));
  mustHoldLease();
  const fence = { ...me, epoch: record.epoch };
  const begun = await command("beginEffect", { fence, effect: { kind: "EFFECT_FOREIGN", key, description } });
  return perform(record, begun.effect!.effect);
}

/** One thing at a time: the order of a client's calls is the order of its file, and a key moves only between two requests. */
let turn = Promise.resolve<unknown>(null);
function handOver({ events }: { events?: { key: KeyRecord }[] }): void {
  // If this fails, the cluster asks again.
  for (const { key } of events ?? [])
    turn = turn.then(() => command("handOverKey", { key: key.key, epoch: key.epoch })).catch(() => null);
}

const self = { name: node, incarnation: me.nodeIncarnation, grpcAddress: `127.0.0.1:${port}` };
await call("registerNode", { node: { ...self, foreign: true, leaseMs: LEASE_MS, handsOverKeys: true } });
keepOpen("heartbeat", {}, takeBeat);
keepOpen("watch", { node, kinds: ["key-recalled"] }, handOver);
setInterval(sendBeats, LEASE_MS / 5);
while (performance.now() >= leaseUntil) await new Promise((resolve) => setTimeout(resolve, 20));
createServer((request, response) => {
  const query = new URL(request.url ?? "", "http://localhost").searchParams;
  const word = (name: string) => (/^[\w-]{1,64}$/.exec(query.get(name) ?? "") ?? [""])[0];
  turn = turn
    .then(() => add(word("client"), word("request"), word("name"), Number(query.get("by"))))
    .then(
      (value) => response.end(JSON.stringify({ value })),
      (error: { code?: string; message: string }) =>
        response.writeHead(503).end(JSON.stringify({ code: error.code ?? "FAILED", message: error.message })),
    );
}).listen(Number(port), "127.0.0.1", () => console.log("ready"));
