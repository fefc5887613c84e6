/**
 * A server of counters and payments with the default options: `routed-server.js ENDPOINTS NAME PORT express|fastify|bare`.
 * Its handlers return before their work has ended, and take no turns. It prints a `RoutedEvent` for each step.
 */
import { writeSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import express from "express";
import Fastify from "fastify";
import { connectKeys, type EffectContext, type Entries, type RoutedKey } from "../../src/client/index.js";
import { Prng } from "../../src/testing/sim/prng.js";
import { seedOr } from "../soak.js";
import { FIRST_OBJECT, nowUs, type RoutedEvent } from "./routed-history.js";

const [endpoints = "", server = "", port, framework] = process.argv.slice(2);
const print = (event: RoutedEvent) => writeSync(1, `${JSON.stringify(event)}\n`);
const random = Prng.fromSeed(seedOr(1));
const keyOfRequest = new WeakMap<IncomingMessage, RoutedKey>();

function check({ key, epoch, checkLease }: EffectContext): void {
  const beforeUs = nowUs();
  checkLease();
  print({ type: "passed", key, epoch, process: `${server}.${process.pid}`, beforeUs, afterUs: nowUs() });
}

/** Each intent has a receipt of its own, so a request that runs twice shows two. */
async function pay(payment: { id: string; receipt: string }, context: EffectContext): Promise<string> {
  await sleep(random.fraction() * 15);
  check(context);
  print({ type: "paid", ...payment });
  await sleep(random.fraction() * 15);
  return payment.receipt;
}

const keys = connectKeys({
  nodes: endpoints.split(","),
  server,
  group: "chaos",
  address: `127.0.0.1:${port}`,
  balance: true,
  resolve: pay,
});

/** The path is /COUNTER/OPERATION/ID. */
async function work(request: IncomingMessage): Promise<string> {
  const [, , operation, id = ""] = (request.url ?? "").split("/");
  const key = keyOfRequest.get(request) as RoutedKey;
  if (operation === "pay") {
    const intent = () => ({ id, receipt: crypto.randomUUID() });
    return keys.once(`chaos/payment/${id}`, { fingerprint: id, intent, effect: pay });
  }
  const value = Number(Buffer.from(key.state).toString());
  if (operation === "read") return String(value);
  print({ type: "entered", id });
  // Now and then it outlasts its client.
  await sleep(random.fraction() < 0.02 ? 1_500 : random.fraction() * 20);
  check(key);
  await key.store(Buffer.from(String(value + 1)));
  return String(value + 1);
}

async function application(): Promise<(request: IncomingMessage, response: ServerResponse) => unknown> {
  if (framework === "express")
    return express()
      .set("env", "test")
      .use((request, response) => work(request).then((body) => response.send(body)));
  if (framework === "bare") return (request, response) => work(request).then((body) => response.end(body));
  const fastify = Fastify().all("/*", ({ raw }) => work(raw));
  await fastify.ready();
  return (request, response) => fastify.routing(request, response);
}

/** An alarm may ring twice, so it only looks at its key. */
const objects = keys.objects(
  (key) => ({
    async request({ url = "" }, response) {
      const [, , operation, id = ""] = url.split("/");
      if (operation === "read") return response.end(String(key.entries.get<number>("n") ?? 0));
      print({ type: "entered", id });
      await sleep(random.fraction() < 0.02 ? 1_500 : random.fraction() * 20);
      check(key);
      const add = (entries: Entries) => {
        void key.setAlarm(Date.now() + 500);
        return entries.set("n", (entries.get<number>("n") ?? 0) + 1).get<number>("n");
      };
      return response.end(String(await key.update(add)));
    },
    alarm: () => check(key),
  }),
  { prefix: "chaos/object/", onError() {} },
);
const toObjects = objects.route(({ url = "" }) => `chaos/object/${url.split("/")[1]}`);
keys.keep(
  "chaos/task",
  async (key) => {
    for (; !key.signal.aborted; await sleep(100)) check(key);
  },
  { onError() {} },
);

const app = await application();
const listener = keys.route(
  ({ url = "" }) => `chaos/${url.split("/")[1]}`,
  (request, response, key) => (keyOfRequest.set(request, key), app(request, response)),
  { onError() {} },
);
await keys.register();
process.once("SIGTERM", () => void keys.leave().then(() => process.exit(0)));
const isObject = ({ url = "" }: IncomingMessage) => Number(url.split("/")[1]) >= FIRST_OBJECT;
createServer((request, response) => (isObject(request) ? toObjects : listener)(request, response)).listen(
  Number(port),
  "127.0.0.1",
  () => print({ type: "ready" }),
);
