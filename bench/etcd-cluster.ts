import { join } from "node:path";
import { Client, credentials } from "@grpc/grpc-js";
import protobuf from "protobufjs";
import { cached } from "../test/lab/cache.js";
import { unpackFromSid } from "../test/lab/sid.js";
import { freeBasePort } from "./ports.js";
import { Child, waitFor } from "./processes.js";

/** The few fields of etcd's v3 API that a put, a transaction, a lock and a status need, in our own words. */
const root = protobuf.Root.fromJSON({
  nested: {
    Put: {
      fields: { key: { type: "bytes", id: 1 }, value: { type: "bytes", id: 2 } },
    },
    Lease: { fields: { seconds: { type: "int64", id: 1 }, id: { type: "int64", id: 2 } } },
    KeepAlive: { fields: { id: { type: "int64", id: 1 } } },
    Lock: { fields: { name: { type: "bytes", id: 1 }, lease: { type: "int64", id: 2 } } },
    LockReply: { fields: { key: { type: "bytes", id: 2 } } },
    Unlock: { fields: { key: { type: "bytes", id: 1 } } },
    Compare: {
      fields: { key: { type: "bytes", id: 3 }, version: { type: "int64", id: 4 } },
      // Zero has to be sent, too.
      oneofs: { expected: { oneof: ["version"] } },
    },
    Operation: { fields: { put: { type: "Put", id: 2 } } },
    Txn: { fields: { compare: { type: "Compare", id: 1 }, success: { type: "Operation", id: 2 } } },
    TxnReply: { fields: { succeeded: { type: "bool", id: 2 } } },
    PutReply: { fields: {} },
    Status: { fields: {} },
    Header: { fields: { memberId: { type: "uint64", id: 2 } } },
    StatusReply: {
      fields: { header: { type: "Header", id: 1 }, leader: { type: "uint64", id: 4 } },
    },
  },
});
const Put = root.lookupType("Put");
const [Txn, TxnReply] = [root.lookupType("Txn"), root.lookupType("TxnReply")];
const StatusReply = root.lookupType("StatusReply");
const nothing = () => Buffer.alloc(0);

/** Path of a put, for h2load. */
export const ETCD_PUT_PATH = "/etcdserverpb.KV/Put";

/** A put as it stands on the wire. */
export function encodePut(key: string, value: Uint8Array): Buffer {
  return Buffer.from(Put.encode({ key: Buffer.from(key), value }).finish());
}

/** A real three-node etcd. */
export interface EtcdCluster {
  /** Client addresses of all, the leader's first. */
  readonly addresses: readonly string[];
  readonly leader: Child;
  readonly followers: readonly Child[];
  put(key: string, value: Uint8Array): Promise<void>;
  /** One transaction: puts the value if the key has had so many puts. */
  putAt(key: string, version: number, value: Uint8Array): Promise<boolean>;
  /** A client of the lock service with a lease of its own. Its function takes a lock and releases it. */
  locker(member: number): Promise<(name: string) => Promise<void>>;
  stop(): Promise<void>;
}

/** etcd 3.5, which Debian 12 lacks. The first call downloads it, as root. */
async function etcdProgram(): Promise<string> {
  const root = await cached("etcd-sid", (directory) => unpackFromSid(directory, ["etcd-server"]));
  return join(root, "usr/bin/etcd");
}

/** Starts three etcd members with their defaults (fsync on) and finds the leader. */
export async function startEtcd(directory: string): Promise<EtcdCluster> {
  const program = await etcdProgram();
  const base = await freeBasePort([0, 1, 2, 10, 11, 12]);
  const members = [0, 1, 2].map((i) => ({
    name: `e${i}`,
    client: `127.0.0.1:${base + i}`,
    peer: `http://127.0.0.1:${base + 10 + i}`,
  }));
  const initial = members.map((member) => `${member.name}=${member.peer}`).join(",");
  const children = members.map(
    (member) =>
      new Child(member.name, program, [
        ...["--name", member.name, "--data-dir", join(directory, member.name)],
        ...["--listen-client-urls", `http://${member.client}`],
        ...["--advertise-client-urls", `http://${member.client}`],
        ...["--listen-peer-urls", member.peer, "--initial-advertise-peer-urls", member.peer],
        ...["--initial-cluster", initial, "--initial-cluster-token", "bench"],
      ]),
  );
  const clients = members.map(
    (member) => new Client(member.client, credentials.createInsecure(), { "grpc.enable_http_proxy": 0 }),
  );
  const stop = async () => {
    for (const client of clients) client.close();
    await Promise.all(children.map((child) => child.stop(5_000)));
  };
  try {
    const at = await waitFor("etcd's leader", children, 30_000, () => leaderAmong(clients));
    const client = clients[at] as Client;
    const addresses = members.map((member) => member.client);
    addresses.unshift(...addresses.splice(at, 1));
    return {
      addresses,
      leader: children[at] as Child,
      followers: children.filter((_, i) => i !== at),
      put: (key, value) => unary(client, ETCD_PUT_PATH, encodePut(key, value), 10_000).then(() => undefined),
      async putAt(name, version, value) {
        const key = Buffer.from(name);
        const request = Txn.encode({ compare: { key, version }, success: { put: { key, value } } }).finish();
        const reply = await unary(client, "/etcdserverpb.KV/Txn", Buffer.from(request), 10_000);
        return (TxnReply.decode(reply) as { succeeded?: boolean }).succeeded === true;
      },
      locker(member) {
        const options = { "grpc.enable_http_proxy": 0, "grpc.use_local_subchannel_pool": 1 };
        const own = new Client(addresses[member] as string, credentials.createInsecure(), options);
        return locker(own, clients.push(own));
      },
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

const LEASE_SECONDS = 3_600;

const encoded = (type: string, message: object) =>
  Buffer.from(root.lookupType(type).encode(message).finish());

/** Takes a lock under the shortest lease that etcd grants, which is 2 s, and renews that three times as often, as its own client does. */
export async function holdAtEtcd(address: string, name: string): Promise<void> {
  const client = new Client(address, credentials.createInsecure(), { "grpc.enable_http_proxy": 0 });
  const id = process.pid + 1_000;
  await unary(client, "/etcdserverpb.Lease/LeaseGrant", encoded("Lease", { seconds: 1, id }), 30_000);
  const same = (bytes: Buffer) => bytes;
  const renewals = client.makeBidiStreamRequest("/etcdserverpb.Lease/LeaseKeepAlive", same, same).resume();
  setInterval(() => renewals.write(encoded("KeepAlive", { id })), 2_000 / 3);
  await unary(client, "/v3lockpb.Lock/Lock", encoded("Lock", { name: Buffer.from(name), lease: id }), 30_000);
}

async function locker(client: Client, lease: number): Promise<(name: string) => Promise<void>> {
  const call = (path: string, type: string, message: object) =>
    unary(client, path, encoded(type, message), 30_000);
  await call("/etcdserverpb.Lease/LeaseGrant", "Lease", { seconds: LEASE_SECONDS, id: lease });
  return async (name) => {
    const held = await call("/v3lockpb.Lock/Lock", "Lock", { name: Buffer.from(name), lease });
    await call("/v3lockpb.Lock/Unlock", "Unlock", root.lookupType("LockReply").decode(held));
  };
}

/** Member ids need all 64 bits: a number, a bigint or protobufjs's own object, as it was read. */
interface Id {
  toString(): string;
}

function idText(id: Id | undefined): string {
  return id?.toString() ?? "0";
}

async function leaderAmong(clients: readonly Client[]): Promise<number | null> {
  for (const [i, client] of clients.entries()) {
    const bytes = await unary(client, "/etcdserverpb.Maintenance/Status", nothing(), 1_000);
    const reply = StatusReply.decode(bytes) as unknown as { leader?: Id; header?: { memberId?: Id } };
    const leader = idText(reply.leader);
    if (leader !== "0" && leader === idText(reply.header?.memberId)) return i;
  }
  return null;
}

function unary(client: Client, path: string, request: Buffer, timeoutMs: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      path,
      (bytes: Buffer) => bytes,
      (bytes: Buffer) => bytes,
      request,
      { deadline: Date.now() + timeoutMs },
      (error, reply) => (error || !reply ? reject(error ?? new Error("no reply")) : resolve(reply)),
    );
  });
}
