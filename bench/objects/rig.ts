/** Groups of counter servers, and their clients. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { Pool } from "undici";
import type * as library from "../../src/client/index.js";
import { ExampleServer } from "../../test/integration/key-examples.js";
import { moduleOf } from "../../test/upgrade/release-program.js";
import { inParallel } from "../key-requests.js";
import { freeBasePort } from "../ports.js";

export type Send = (method: string, path: string, body?: string) => Promise<string>;

export interface Group {
  readonly servers: readonly ExampleServer[];
  /** To one server each. */
  readonly senders: readonly Send[];
  /** Each request goes to the next server. */
  readonly inTurn: Send;
  readonly stop: () => Promise<void>;
}

/** `targets`: for each server its store's address, or on Holdfast its group. */
export async function startGroup(
  nodes: readonly string[],
  kind: string,
  targets: readonly string[],
): Promise<Group> {
  const base = await freeBasePort(targets.map((_, i) => i));
  const servers = targets.map(
    (target, i) =>
      new ExampleServer("dist/bench/objects/server.js", nodes.join(), `${target}-${i}`, base + i, [
        kind,
        target,
      ]),
  );
  await Promise.all(servers.map((server) => server.start()));
  const pools = servers.map(({ port }) => new Pool(`http://127.0.0.1:${port}`));
  const senders = pools.map(
    (pool): Send =>
      async (method, path, body) => {
        const response = await pool.request({ method, path, body: body ?? null });
        const text = await response.body.text();
        assert.equal(response.statusCode, 200, text);
        return text;
      },
  );
  let turn = 0;
  return {
    servers,
    senders,
    inTurn: (...request) => (senders[turn++ % senders.length] as Send)(...request),
    stop: async () =>
      void (await Promise.all([
        ...pools.map((pool) => pool.destroy()),
        ...servers.map((server) => server.end()),
      ])),
  };
}

export async function caller(
  nodes: readonly string[],
  group: string,
): Promise<{ send: Send; close(): void }> {
  const { connectKeys } = await moduleOf<typeof library>(
    join(import.meta.dirname, "../../.."),
    "bundle/client.js",
  );
  const keys = connectKeys({ nodes, server: `${group}-caller`, group });
  const send: Send = async (method, path) => {
    const response = await keys.fetch(group + path, "/", { method });
    assert.equal(response.status, 200);
    return response.text();
  };
  return { send, close: () => keys.close() };
}

/** Runs `each` for the numbers below `count`, 64 at a time. */
export async function forAll(count: number, each: (i: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  await inParallel(64, async () => {
    while (next < count) await each(next++);
  });
}

/** Returns how many requests were made, and how many a second. */
export async function load(clients: number, ms: number, request: () => Promise<unknown>) {
  const beganMs = performance.now();
  let count = 0;
  await inParallel(clients, async () => {
    for (; performance.now() - beganMs < ms; count++) await request();
  });
  return { count, rate: (1_000 * count) / (performance.now() - beganMs) };
}
