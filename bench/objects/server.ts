/**
 * NAME PORT holdfast|etcd|redis [ADDRESS]. A durable counter for each path: POST adds one, and GET reads it. The servers on etcd and
 * Redis keep no state, and merge the changes of a key that wait.
 */
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type * as library from "../../src/client/index.js";
import { moduleOf } from "../../test/upgrade/release-program.js";
import { type Counters, etcdCounters, merging, redisCounters } from "./peer-counters.js";

const [server = "", port, kind = "", address = ""] = process.argv.slice(2);

/** How late each alarm has rung. */
const lateMs: number[] = [];
let open = 0;

/** A PUT sets what its body names: so many entries of 64 KiB less their overhead, or an alarm. */
async function prepare(key: library.ObjectKey, { large = 0, alarmMs = 0 }): Promise<void> {
  for (let i = 0; i < large; i++)
    await key.update((entries) => entries.set(`large/${i}`, new Uint8Array(65_460)));
  if (alarmMs) await key.setAlarm(alarmMs);
}

async function onObjects(): Promise<RequestListener> {
  const { connectKeys } = await moduleOf<typeof library>(
    join(import.meta.dirname, "../../.."),
    "bundle/client.js",
  );
  const nodes = (process.env["HOLDFAST_ENDPOINTS"] ?? "").split(",");
  const keys = connectKeys({ nodes, server, group: address, address: `127.0.0.1:${port}`, watchdog: true });
  const objects = keys.objects(
    (key) => {
      open++;
      return {
        async request(request, response) {
          if (request.method === "GET") return response.end(String(key.entries.get<number>("n") ?? 0));
          if (request.method === "PUT") await prepare(key, JSON.parse(await text(request)) as object);
          const n = await key.update((entries) =>
            entries.set("n", (entries.get<number>("n") ?? 0) + 1).get<number>("n"),
          );
          return response.end(String(n));
        },
        alarm: () => lateMs.push(Date.now() - (key.alarm ?? 0)),
        close: () => open--,
      };
    },
    { idleMs: Infinity },
  );
  const routed = objects.route(({ url }) => `${address}${url}`);
  await keys.register();
  return (request, response) => {
    if (request.url !== "/") return routed(request, response);
    const latestMs = lateMs.reduce((most, each) => Math.max(most, each), 0);
    response.end(JSON.stringify({ open, alarms: lateMs.length, latestMs, bytes: process.memoryUsage.rss() }));
  };
}

function onStore(counters: Counters): RequestListener {
  const add = merging(counters);
  return ({ method, url = "" }, response) =>
    void (method === "GET" ? counters.read(url) : add(url)).then((value) => response.end(String(value)));
}

const listener =
  kind === "holdfast"
    ? await onObjects()
    : onStore(await (kind === "etcd" ? etcdCounters : redisCounters)(address));
await once(
  createServer({ keepAliveTimeout: 600_000 }, listener).listen(Number(port), "127.0.0.1"),
  "listening",
);
console.log(`${server} is ready`);
