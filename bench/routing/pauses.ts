/** Three servers of examples/tus-server.mjs: how soon they share their keys again, and how long an upload pauses when its owner fails. */
import assert from "node:assert/strict";
import { type OutgoingHttpHeaders, request } from "node:http";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connectKeys, type ResumeKeys } from "../../src/client/index.js";
import { end, ExampleServer, guidesNginx, startNginx } from "../../test/integration/key-examples.js";
import { until } from "../../test/until.js";
import { spread } from "../key-requests.js";
import { table } from "../markdown.js";
import { freeBasePort } from "../ports.js";

const KEYS_EACH = 100;
const WITHIN_MS = 60_000;
const CHUNK = Buffer.alloc(1_024);
/** An upload runs so long before and after a fault. */
const STEADY_MS = 300;

const FAULTS = {
  "`kill -9`": (owner: ExampleServer) => owner.end("SIGKILL"),
  "an orderly stop": (owner: ExampleServer) => owner.end("SIGTERM"),
  SIGSTOP: (owner: ExampleServer) => owner.pause(),
};

/** Null: the request has failed. */
function tus(port: number, method: string, path: string, more: OutgoingHttpHeaders = {}, body?: Buffer) {
  return new Promise<Record<string, unknown> | null>((resolve) => {
    const headers = { "tus-resumable": "1.0.0", ...more };
    request({ host: "127.0.0.1", port, method, path, headers }, (response) =>
      resolve((response.on("error", () => {}).resume().statusCode ?? 500) < 300 ? response.headers : null),
    )
      .on("error", () => resolve(null))
      .end(body);
  });
}

/** Returns the path of a new upload, whose key this server has claimed. */
async function create({ port }: ExampleServer): Promise<string> {
  const path = String((await tus(port, "POST", "/files", { "upload-length": 2 ** 40 }))?.["location"]);
  assert.ok(await tus(port, "HEAD", path));
  return path;
}

/** Sends chunk after chunk, and asks for the offset at once after a failure. */
class Uploader {
  longestMs = 0;
  acknowledgedMs = performance.now();
  readonly #done: Promise<void>;
  #isOver = false;

  constructor(port: number, path: string) {
    this.#done = this.#run(port, path);
  }

  stop(): Promise<void> {
    this.#isOver = true;
    return this.#done;
  }

  async #run(port: number, path: string): Promise<void> {
    for (let offset: unknown = "0"; !this.#isOver; ) {
      const headers = { "upload-offset": String(offset), "content-type": "application/offset+octet-stream" };
      const patched = offset === undefined ? null : await tus(port, "PATCH", path, headers, CHUNK);
      if (patched !== null) {
        this.longestMs = Math.max(this.longestMs, performance.now() - this.acknowledgedMs);
        this.acknowledgedMs = performance.now();
      }
      offset = (patched ?? (await tus(port, "HEAD", path)))?.["upload-offset"];
    }
  }
}

/** Resolves when each server's number of keys is within this part of the average. */
function untilSpread(reader: ResumeKeys, servers: readonly ExampleServer[], part: number): Promise<boolean> {
  const isSpread = async () => {
    const owners: unknown[] = [];
    for await (const { owner } of reader.list()) owners.push(owner);
    const average = owners.length / servers.length;
    return servers.every(
      ({ name }) => Math.abs(owners.filter((owner) => owner === name).length - average) <= part * average,
    );
  };
  return until("the keys are spread", WITHIN_MS, isSpread, 100);
}

/** The longest pauses in ms of two uploads that `owner` has, whose clients use these ports. */
async function pausesAt(
  reader: ResumeKeys,
  owner: ExampleServer,
  ports: readonly number[],
  fault: (owner: ExampleServer) => unknown,
): Promise<number[]> {
  const paths = await Promise.all(ports.map(() => create(owner)));
  const owned = async () =>
    (await Promise.all(paths.map((path) => reader.get(`tus/${basename(path)}`)))).filter(
      (key) => key?.owner === owner.name,
    ).length;
  const uploaders = ports.map((port, i) => new Uploader(port, paths[i] ?? ""));
  try {
    await sleep(STEADY_MS);
    assert.equal(await owned(), paths.length, "the uploads have moved before the fault");
    for (const uploader of uploaders) uploader.longestMs = 0;
    await fault(owner);
    const afterMs = performance.now() + STEADY_MS;
    await until("the uploads go on", WITHIN_MS, () =>
      uploaders.every(({ acknowledgedMs }) => acknowledgedMs > afterMs),
    );
    assert.equal(await owned(), 0);
    return uploaders.map(({ longestMs }) => longestMs);
  } finally {
    await owner.end();
    await Promise.all(uploaders.map((uploader) => uploader.stop()));
  }
}

export async function routePauses(directory: string, endpoints: string, rounds: number): Promise<string[][]> {
  const proxy = await freeBasePort([0, 1, 2, 3]);
  const servers = [1, 2, 3].map(
    (i) =>
      new ExampleServer("examples/tus-server.mjs", endpoints, `tus-${i}`, proxy + i, [
        join(directory, "uploads"),
      ]),
  );
  const [owner, peer] = servers as [ExampleServer, ExampleServer];
  const nginx = await startNginx(
    join(directory, "balancer"),
    proxy,
    guidesNginx(
      proxy,
      servers.map(({ port }) => port),
    ),
  );
  const reader = connectKeys({ nodes: endpoints.split(","), server: "reader", group: "tus" });
  try {
    await Promise.all(servers.map((server) => server.start()));
    for (let i = 0; i < KEYS_EACH; i++) await Promise.all(servers.map(create));
    const spreadMs: number[] = [];
    for (let round = 0; round < rounds; round++) {
      for (const server of servers) {
        await server.end("SIGTERM");
        await server.start();
      }
      const beganMs = performance.now();
      await untilSpread(reader, servers, 0.2);
      spreadMs.push(performance.now() - beganMs);
    }
    const rows: string[][] = [];
    for (const [name, fault] of Object.entries(FAULTS)) {
      const pauses: number[][] = [];
      for (let round = 0; round < rounds; round++) {
        await untilSpread(reader, servers, 0.1);
        pauses.push(await pausesAt(reader, owner, [peer.port, proxy], fault));
        await owner.start();
      }
      rows.push([name, ...[0, 1].map((i) => spread(pauses.map((each) => each[i] ?? Number.NaN)))]);
    }
    return [
      [`Rounds: ${rounds}.`],
      table(["longest pause of an upload, ms", "client at a peer", "client at nginx"], rows),
      table(
        ["after a rolling restart with 300 keys", "ms"],
        [["until each server has 80 to 120", spread(spreadMs)]],
      ),
    ];
  } finally {
    reader.close();
    await Promise.all([end(nginx), ...servers.map((server) => server.end())]);
  }
}
