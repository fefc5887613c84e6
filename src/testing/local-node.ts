/** A real node and real key servers inside a test's process. */
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { askAny } from "../admin/ask.js";
import { clientSecurity, GrpcClientNetwork } from "../client/connection/grpc-network.js";
import { resolveOptions } from "../client/connection/options.js";
import { type KeyServerOptions, processRuntime, ResumeKeys, type Watchdog } from "../client/index.js";
import { leaseThreads } from "../client/keys/lease-thread.js";
import { loadConfig } from "../node/config.js";
import { startNode } from "../node/node.js";
import { sleep } from "../runtime/wait.js";
import { reportEnd } from "../watchdog/report.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { LocalCluster, LocalServer } from "./local-cluster-api.js";

const WITHIN_MS = 30_000;
const LOOK_MS = 5;

export async function start(): Promise<LocalCluster> {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-test-"));
  const [grpc = "", http = ""] = await freeAddresses(2);
  const members = [{ name: "n1", raftId: 1, grpc, http }];
  const file = join(directory, "node.json");
  // The node shares its event loop with the test, which may block that, or stop in a debugger.
  const options = { leaseMs: 30_000 };
  const config = { name: "n1", cluster: { id: "test", members }, data: "data", options };
  writeFileSync(file, JSON.stringify(config));
  const removeDirectory = () => rmSync(directory, { recursive: true, force: true });
  const fatal = (error: Error) => {
    throw error;
  };
  const node = await startNode(loadConfig({ file, env: {}, settings: [] }), fatal).catch((error: unknown) => {
    removeDirectory();
    throw error;
  });
  const admin = { endpoints: [grpc], timeoutMs: WITHIN_MS };
  const { clock, scheduler } = processRuntime();
  let moves = 0;
  const kills = new Map<string, () => Promise<void>>();
  const cluster: LocalCluster = {
    nodes: [grpc],
    async server(name, options = {}) {
      if (kills.has(name)) throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `server ${name} runs already`);
      const { server, kill } = await startServer(grpc, { ...options, server: name });
      kills.set(name, kill);
      return server;
    },
    async ownerOf(key) {
      const { keys } = await askAny(admin, "ListKeys", { query: { prefix: key, limit: 1 } });
      return keys?.find((each) => each.key === key)?.owner ?? null;
    },
    async move(key, to = "") {
      // A repeat under the same id tells how the first is doing.
      const request = { key, to, reason: "a test", operationId: `move-${++moves}` };
      let operation = await askAny(admin, "Transfer", request);
      for (; operation.state === "running"; await sleep(scheduler, LOOK_MS))
        operation = await askAny(admin, "Transfer", request);
      if (operation.state !== "done")
        throw new HoldfastError(ErrorCode.NO_CHANGE, `resume key "${key}" has not moved: ${operation.error}`);
    },
    async kill(name) {
      const kill = kills.get(name);
      if (kill === undefined) throw new HoldfastError(ErrorCode.UNKNOWN_NODE, `no server ${name} runs`);
      kills.delete(name);
      await kill();
    },
    async close() {
      await Promise.all([...kills.keys()].map((name) => cluster.kill(name)));
      await node.stop("the test is over");
      removeDirectory();
    },
  };
  // The node's timers keep no process alive, and a new cluster raises its version after its election.
  for (
    const untilMs = clock.monotonicMs() + WITHIN_MS;
    clock.monotonicMs() < untilMs;
    await sleep(scheduler, LOOK_MS)
  ) {
    const { level, clusterLevel } = await askAny(admin, "GetStatus", {});
    if (level === clusterLevel) return cluster;
  }
  await cluster.close();
  throw new HoldfastError(ErrorCode.NOT_READY, `the test's cluster has not started within ${WITHIN_MS} ms`);
}

async function startServer(node: string, options: KeyServerOptions) {
  const http = await listening();
  const address = addressOf(http);
  const sockets = new Set<Socket>();
  http.on("connection", (socket) => sockets.add(socket.on("close", () => sockets.delete(socket))));
  let secret = "";
  const watchdog: Watchdog = {
    watch: (report) => (secret = Buffer.from(report.secret).toString("hex")),
    warn: () => {},
  };
  const runtime = processRuntime();
  const network = new GrpcClientNetwork(runtime.clock, clientSecurity(undefined), undefined, watchdog);
  const keys = new ResumeKeys(
    network,
    runtime,
    resolveOptions({ nodes: [node] }),
    { ...options, address, watchdog: true },
    () => network.close(),
    leaseThreads(undefined),
  );
  const kill = async () => {
    // The connections go first, so that nothing of the dying server reaches a client.
    for (const socket of sockets) socket.destroy();
    http.close();
    keys.close();
    if (secret !== "")
      await reportEnd({ node: options.server, secret, coordinators: [node], writesBack: [] });
  };
  const server: LocalServer = { name: options.server, keys, http, url: `http://${address}` };
  return { server, kill };
}

async function listening(): Promise<Server> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  return server;
}

const addressOf = (server: Server) => `127.0.0.1:${(server.address() as AddressInfo).port}`;

async function freeAddresses(count: number): Promise<string[]> {
  const servers = await Promise.all(Array.from({ length: count }, listening));
  const addresses = servers.map(addressOf);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return addresses;
}
