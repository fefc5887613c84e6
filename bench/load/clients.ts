/** The programs of the load benchmark. Each runs in a process of its own, and the benchmark calls the methods that it returns. */
import { once } from "node:events";
import { createServer } from "node:http";
import { type AddressInfo, Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import {
  connect,
  connectKeys,
  ErrorCode,
  HoldfastError,
  type KeyServerOptions,
  type Session,
} from "../../src/client/index.js";
import { freeBasePort } from "../ports.js";

export const LARGE_BYTES = 64 * 1024;
const SMALL = Buffer.alloc(100, 1);
const CLAIMS_AT_ONCE = 512;
const SESSIONS_A_SECOND = 500;

export async function many(
  count: number,
  atOnce: number,
  work: (i: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const worker = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: atOnce }, worker));
}

/** Takes and releases a lock of its own every 10 ms. */
async function bystander(nodes: string[]) {
  const session = await connect({ nodes });
  let [longestMs, sinceMs] = [0, performance.now()];
  const round = async () => {
    sinceMs = performance.now();
    await (await session.lock("bystander")).release();
    longestMs = Math.max(longestMs, performance.now() - sinceMs);
    sinceMs = Infinity;
  };
  await round();
  void (async () => {
    for (; ; await sleep(10)) await round();
  })();
  return {
    /** The longest round since the last call. */
    longestMs() {
      const ms = Math.max(longestMs, performance.now() - sinceMs);
      longestMs = 0;
      return ms;
    },
  };
}

export type FloodKind = "large" | "small" | "claims" | "locks" | "lists";

/** Has `count` calls of one kind in flight, without a pause. */
async function flooder(nodes: string[], name: string, kind: FloodKind, count: number) {
  const keys = connectKeys({ nodes, server: name, group: name, deadlineMs: 120_000 });
  const session = await connect({ nodes });
  const epochs: number[] = [];
  if (kind !== "claims" && kind !== "locks")
    await many(
      count,
      CLAIMS_AT_ONCE,
      async (i) => (epochs[i] = (await keys.claim(`${name}/${i}`, SMALL)).epoch ?? 0),
    );
  const large = Buffer.alloc(LARGE_BYTES, 1);
  let [done, begun] = [0, 0];
  const calls: Record<FloodKind, (i: number) => Promise<unknown>> = {
    large: (i) => keys.store(`${name}/${i}`, epochs[i] ?? 0, large),
    small: (i) => keys.store(`${name}/${i}`, epochs[i] ?? 0, SMALL),
    claims: () => keys.claim(`${name}/${begun++}`, SMALL),
    locks: async (i) => (await session.lock(`${name}-${i}`)).release(),
    lists: async () => {
      for await (const _ of keys.list());
    },
  };
  return {
    begin() {
      for (let i = 0; i < count; i++)
        void (async () => {
          for (; ; done++) await calls[kind](i);
        })();
    },
    done: () => done,
  };
}

/** A server on `route`, whose key is the path of a request. */
async function server(nodes: string[], options: KeyServerOptions) {
  const port = await freeBasePort([0]);
  let gained = 0;
  const keys = connectKeys({ nodes, address: `127.0.0.1:${port}`, onGain: () => gained++, ...options });
  const route = keys.route(
    ({ url }) => url,
    (_request, response, key) => void response.end(key?.state),
  );
  const http = createServer(route).listen({ port, host: "127.0.0.1", backlog: 4_096 });
  await Promise.all([keys.register(), once(http, "listening")]);
  return {
    port: () => (http.address() as AddressInfo).port,
    gained: () => gained,
    /** Makes the keys from `/from` up to `/to`. */
    claim: (from: number, to: number) =>
      many(to - from, CLAIMS_AT_ONCE, (i) => keys.claim(`/${from + i}`, SMALL)),
    async list() {
      let count = 0;
      for await (const _ of keys.list()) count++;
      return count;
    },
    /** Stores large states under new keys until the budget is full, and then replaces each of them three times. */
    async fill() {
      const large = Buffer.alloc(LARGE_BYTES, 1);
      const owned: { key: string; epoch: number }[] = [];
      const untilFull = async (worker: number) => {
        for (let i = 0; ; i++) {
          const key = `/${worker}/${i}`;
          owned.push({ key, epoch: (await keys.claim(key, large)).epoch ?? 0 });
        }
      };
      await many(64, 64, (worker) =>
        untilFull(worker).catch((error: unknown) => {
          if (HoldfastError.from(error).code !== ErrorCode.DISK_FULL) throw error;
        }),
      );
      await many(3 * owned.length, CLAIMS_AT_ONCE, (i) => {
        const { key = "", epoch = 0 } = owned[i % owned.length] ?? {};
        return keys.store(key, epoch, large);
      });
    },
  };
}

/** Idle sessions, spread over the nodes. It counts every connection that its process tries to open. */
async function sessions(nodes: string[], count: number) {
  let attempts = 0;
  const dial = Reflect.get(Socket.prototype, "connect") as (...parameters: unknown[]) => Socket;
  Socket.prototype.connect = function (...parameters: unknown[]) {
    attempts++;
    return dial.apply(this, parameters);
  };
  const all: Session[] = [];
  const away = new Set<Session>();
  const beganMs = performance.now();
  await many(count, 8, async (i) => {
    await sleep(Math.max(0, beganMs + (1_000 * i) / SESSIONS_A_SECOND - performance.now()));
    const first = i % nodes.length;
    const session = await connect({ nodes: [...nodes.slice(first), ...nodes.slice(0, first)] });
    session.on("disconnected", () => away.add(session));
    session.on("reconnected", () => away.delete(session));
    all.push(session);
  });
  return {
    away: () => away.size,
    attempts: () => attempts,
    useEach: () => many(count, 32, async (i) => all[i]?.stat("demo:/")),
  };
}

export const CLIENTS = { bystander, flooder, server, sessions };
