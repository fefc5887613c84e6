/** Durable counters as a stateless server keeps them: on etcd by compare-and-swap, and on Redis under a lock. */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, credentials } from "@grpc/grpc-js";
import { Redis } from "ioredis";
import protobuf from "protobufjs";

export interface Counters {
  read(key: string): Promise<number>;
  /** Resolves with the value before. */
  add(key: string, count: number): Promise<number>;
}

/** The additions that come while one is in flight share the next. */
export function merging({ add }: { add: Counters["add"] }): (key: string) => Promise<number> {
  const waiting = new Map<string, ((value: number) => void)[]>();
  const drain = async (key: string, queue: ((value: number) => void)[]) => {
    while (queue.length > 0) {
      const merged = queue.splice(0);
      const before = await add(key, merged.length);
      merged.forEach((resolve, i) => resolve(before + i + 1));
    }
    waiting.delete(key);
  };
  return (key) =>
    new Promise((resolve) => {
      const queue = waiting.get(key) ?? [];
      queue.push(resolve);
      if (!waiting.has(key)) void drain(key, waiting.set(key, queue) && queue);
    });
}

const field = (id: number, type: string) => ({ id, type });
const etcd = protobuf.Root.fromJSON({
  nested: {
    KeyValue: { fields: { key: field(1, "string"), value: field(2, "string") } },
    Version: { fields: { modified: field(3, "uint32"), value: field(5, "string") } },
    RangeReply: { fields: { found: field(2, "Version") } },
    Condition: {
      fields: { target: field(2, "int32"), key: field(3, "string"), modified: field(6, "uint32") },
      oneofs: { expected: { oneof: ["modified"] } },
    },
    Request: { fields: { range: field(1, "KeyValue"), put: field(2, "KeyValue") } },
    Reply: { fields: { range: field(1, "RangeReply") } },
    Txn: {
      fields: {
        condition: field(1, "Condition"),
        success: field(2, "Request"),
        failure: field(3, "Request"),
      },
    },
    TxnReply: { fields: { succeeded: field(2, "bool"), reply: field(3, "Reply") } },
  },
});
const BY_MODIFICATION = 2;

interface RangeReply {
  readonly found: { readonly modified: number; readonly value: string } | null;
}

export function etcdCounters(address: string): Counters {
  const client = new Client(address, credentials.createInsecure(), { "grpc.enable_http_proxy": 0 });
  const method =
    <Reply>(name: string, request: protobuf.Type, reply: protobuf.Type) =>
    (message: object) =>
      new Promise<Reply>((resolve, reject) => {
        const encode = (each: object) => request.encode(each).finish() as Buffer;
        const decode = (bytes: Buffer) => reply.decode(bytes) as Reply;
        client.makeUnaryRequest(`/etcdserverpb.KV/${name}`, encode, decode, message, (error, value) =>
          error ? reject(error) : resolve(value as Reply),
        );
      });
  const range = method<RangeReply>("Range", etcd.lookupType("KeyValue"), etcd.lookupType("RangeReply"));
  const txn = method<{ succeeded: boolean; reply: { range: RangeReply } }>(
    "Txn",
    etcd.lookupType("Txn"),
    etcd.lookupType("TxnReply"),
  );
  return {
    read: async (key) => Number((await range({ key })).found?.value ?? 0),
    async add(key, count) {
      for (let { found } = await range({ key }); ; ) {
        const before = Number(found?.value ?? 0);
        const condition = { target: BY_MODIFICATION, key, modified: found?.modified ?? 0 };
        const put = { key, value: String(before + count) };
        const { succeeded, reply } = await txn({ condition, success: { put }, failure: { range: { key } } });
        if (succeeded) return before;
        ({ found } = reply.range);
      }
    },
  };
}

const WRITE_AND_UNLOCK =
  "if redis.call('GET', KEYS[2]) == ARGV[2] then redis.call('SET', KEYS[1], ARGV[1]); return redis.call('DEL', KEYS[2]) end";

/** WAIT holds up its connection, so each addition in flight has its own. */
export async function redisCounters(address: string): Promise<Counters> {
  const reader = new Redis(`redis://${address}`, { enableAutoPipelining: true });
  const script = String(await reader.script("LOAD", WRITE_AND_UNLOCK));
  const idle: Redis[] = [];
  return {
    read: async (key) => Number(await reader.get(key)),
    async add(key, count) {
      const [redis, lock, token] = [
        idle.pop() ?? new Redis(`redis://${address}`),
        `lock:${key}`,
        randomUUID(),
      ];
      for (; ; await sleep(1)) {
        const [locked, read] =
          (await redis.pipeline().set(lock, token, "PX", 60_000, "NX").get(key).exec()) ?? [];
        if (locked?.[1] !== "OK") continue;
        const before = Number(read?.[1]);
        const [written] =
          (await redis
            .pipeline()
            .evalsha(script, 2, key, lock, before + count, token)
            .wait(1, 0)
            .exec()) ?? [];
        if (written?.[1] !== 1) throw new Error(`the lock of ${key} was lost`);
        idle.push(redis);
        return before;
      }
    },
  };
}
