// A worker thread that counts what one SMB client's requests cost beside so many other clients, before and after a failover.
import assert from "node:assert/strict";
import { parentPort, workerData } from "node:worker_threads";
import { countBlocks } from "../../block-counts.js";
import type { CreateOptions, SmbClient as Client } from "./client.js";

const blocksRun = await countBlocks();
const { guidOf, quiet } = await import("../../filenode/world.js");
const { context, fixed, leaseOf, SmbClient } = await import("./client.js");
const { smbOperations } = await import("./operations.js");
const { closeRequest, notifyRequest, OPEN_DIRECTORY, send } = await import("./requests.js");
const { SmbWorld } = await import("./world.js");

const LEASE_RH = 3;
const PERSISTENT = 2;
const DIRECTORY = { ...OPEN_DIRECTORY, disposition: 3 };

const world = new SmbWorld();
const [n1, n2] = [await world.server("n1"), await world.server("n2")];
const costs: Record<string, number> = {};

async function counted<T>(name: string, work: () => Promise<T>): Promise<T> {
  await quiet();
  await blocksRun();
  const result = await work();
  await quiet();
  costs[name] = await blocksRun();
  return result;
}

/** Opens a persistent handle with a lease, or reclaims the one with the id `file`. */
async function open(client: Client, user: string, name: string, options: CreateOptions, file?: Buffer) {
  const guid = Buffer.from(guidOf(`${user} ${name}`));
  const durable: [string, Buffer] = file
    ? ["DH2C", Buffer.concat([file, guid, Buffer.of(PERSISTENT, 0, 0, 0)])]
    : ["DH2Q", fixed(32, { u32_4: PERSISTENT, b_16: guid }).fill(0, 0, 4)];
  const contexts = context.list(durable, ["RqLs", leaseOf(guid, LEASE_RH)]);
  const response = await client.create(name, { ...options, oplock: 0xff, contexts });
  assert.equal(response.status, 0, name);
  return response.file;
}

/** A client that watches its home directory, and has a directory and a file open that all have. */
async function arrive(user: string, run: typeof counted) {
  const client = await run("session setup", () => new SmbClient(n1, Buffer.from(guidOf(user))).ready());
  const options = { [user]: DIRECTORY, common: DIRECTORY, program: { access: 0x120089 } };
  const files = new Map<string, Buffer>();
  for (const [name, request] of Object.entries(options))
    files.set(name, await run(`open ${name}`, () => open(client, user, name, request)));
  void send(client, notifyRequest(files.get(user) ?? assert.fail())).catch(() => {});
  return { client, files };
}

for (let i = 0; i < (workerData as number); i++) await arrive(`user-${i}`, (_, work) => work());
// The first close among many handles of a file builds an index, once.
const leaving = await arrive("leaving", (_, work) => work());
for (const file of leaving.files.values()) await send(leaving.client, closeRequest(file));
const { client, files } = await arrive("home", counted);
const operations = smbOperations(client);
await counted("create", () => operations.create("home\\file"));
await counted("rename", () => operations.rename("home\\file.new"));
await counted("delete", () => operations.delete("home\\file.new.new"));

world.lose("n1");
const back = new SmbClient(n2, Buffer.from(guidOf("home")));
await back.negotiate();
assert.equal(
  await counted("session setup after a failover", () => back.logon("anna", undefined, client.sessionId)),
  0,
);
await back.connectTree();
for (const [name, file] of files) {
  const reclaimed = await counted(`reclaim ${name}`, () => open(back, "home", name, {}, file));
  assert.equal((await counted(`close ${name}`, () => send(back, closeRequest(reclaimed)))).status, 0);
}
parentPort?.postMessage(costs);
