/** What cluster version 15 stores: entries, alarms, kept tasks, and what `holdfast run` keeps in entries. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { ObjectKey } from "../../src/client/index.js";
import type { StateView } from "../../src/state/index.js";
import { KEPT } from "../../src/wire/key-entries.js";
import { freePorts } from "../integration/cluster.js";
import { until } from "../until.js";
import type { ClientLibrary } from "./work.js";

export const KEY_ENTRIES = 15;

const CALL_MS = 60_000;
const DAY_MS = 86_400_000;
const SERVER = { server: "rooms-a", group: "rooms", deadlineMs: CALL_MS };
const OBJECTS = { prefix: "rooms/objects/" };
const [ROOM, DUE, TASK] = ["rooms/objects/küche", "rooms/objects/due", "rooms/poller"];
const TOPIC = { text: "Grüße", votes: [1, 2] };
const PICTURE = Uint8Array.of(0, 255, 10);
const LATER = Date.UTC(2200, 0, 1);
const CURSOR = 41;

/** It counts in the state of its one key. */
const APP = `require("node:http").createServer((request, response) => {
  const count = String(Number(request.headers["holdfast-state"] ?? 0) + 1);
  response.writeHead(200, { "holdfast-state": count }).end(count);
}).listen(process.env.PORT, "127.0.0.1");`;

const never = () => new Promise(() => {});

/** Returns what stops its server as a kill would. `bin` is the release's command. */
export async function leaveVersion15(
  library: ClientLibrary,
  bin: string,
  nodes: readonly string[],
): Promise<() => void> {
  await underRun(bin, nodes, async (post) => assert.deepEqual(await post("first"), ["1", null]));

  const server = library.connectKeys({ ...SERVER, nodes, incarnation: 1, leaseMs: CALL_MS });
  let [isRinging, hasPolled] = [false, false];
  // An alarm stays due until its function has returned.
  const objects = server.objects(() => ({ alarm: () => ((isRinging = true), never()) }), OBJECTS);
  await objects.use(ROOM, (_object, key) =>
    key.update((entries) => {
      entries.set("topic", TOPIC).set("picture", PICTURE).set("guest", "anna", { ttlMs: DAY_MS });
      void key.setAlarm(LATER);
    }),
  );
  await objects.use(DUE, (_object, key) => key.setAlarm(Date.now()));
  server.keep(TASK, async (key) => {
    await key.update((entries) => void entries.set("cursor", CURSOR));
    hasPolled = true;
    return never();
  });
  await until("the alarm rings, and the task runs", CALL_MS, () => isRinging && hasPolled);
  return () => server.close();
}

/** `post` returns the count and the outcome of a request with that Idempotency-Key. */
async function underRun(
  bin: string,
  nodes: readonly string[],
  use: (post: (id: string) => Promise<unknown>) => Promise<void>,
): Promise<void> {
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const flags = ["--group", "counter", "--name", "counter-a", "--listen", listen, "--state", "--idempotent"];
  const child = spawn(
    process.execPath,
    [bin, "run", "--endpoints", nodes.join(","), ...flags, "--", process.execPath, "-e", APP],
    { stdio: ["ignore", "ignore", "pipe"] },
  );
  const ended = once(child, "exit");
  let output = "";
  child.stderr.on("data", (chunk: Buffer) => (output += String(chunk)));
  try {
    await until("the app is served", CALL_MS, () => output.includes("takes requests") || assert.fail(output));
    await use(async (id) => {
      const response = await fetch(`http://${listen}/`, {
        method: "POST",
        headers: { "idempotency-key": id },
      });
      return [await response.text(), response.headers.get("holdfast-outcome")];
    });
  } finally {
    child.kill();
    await ended;
  }
}

/** The state of a data directory or of a snapshot has it all. */
export function assertHasVersion15(state: StateView): void {
  const entriesOf = (key: string) =>
    [...state.entriesOfKey(key, "")].map(({ name, value, json, expiresMs }) => [
      name,
      json ? (JSON.parse(Buffer.from(value).toString()) as unknown) : Uint8Array.from(value),
      expiresMs !== 0,
    ]);
  assert.deepEqual(entriesOf(ROOM), [
    ["guest", "anna", true],
    ["picture", PICTURE, false],
    ["topic", TOPIC, false],
  ]);
  assert.deepEqual(entriesOf(TASK), [["cursor", CURSOR, false]]);
  assert.equal(entriesOf("counter/app").length, 2, "the app has its state and a response");
  const [later, kept, due = 0] = [ROOM, TASK, DUE].map((key) => Number(state.key(key)?.alarmMs));
  assert.deepEqual([later, kept, due > KEPT && due < LATER], [LATER, KEPT, true]);
}

/** In a restored cluster, an object has its entries, the due alarm rings, the task goes on, and the app's request is not repeated. */
export async function assertVersion15GoesOn(
  library: ClientLibrary,
  bin: string,
  nodes: readonly string[],
): Promise<void> {
  const server = library.connectKeys({ ...SERVER, nodes, incarnation: 2 });
  try {
    const rung: string[] = [];
    const objects = server.objects(({ key }: ObjectKey) => ({ alarm: () => rung.push(key) }), OBJECTS);
    let cursor: unknown;
    server.keep(TASK, ({ entries }) => ((cursor = entries.get("cursor")), never()));
    const room = await objects.use(ROOM, (_object, { entries, alarm }) => ({
      ...Object.fromEntries(entries),
      picture: Uint8Array.from(entries.get<Uint8Array>("picture") ?? []),
      alarm,
    }));
    assert.deepEqual(room, { guest: "anna", picture: PICTURE, topic: TOPIC, alarm: LATER });
    await until("the alarm rings, and the task runs", CALL_MS, () => rung.length > 0 && cursor !== undefined);
    assert.deepEqual([rung, cursor], [[DUE], CURSOR]);
  } finally {
    server.close();
  }
  await underRun(bin, nodes, async (post) => {
    assert.deepEqual(await post("first"), ["1", "replayed"]);
    assert.deepEqual(await post("second"), ["2", null]);
  });
}
