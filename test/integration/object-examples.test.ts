import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { io } from "socket.io-client";
import { WebSocket } from "ws";
import { connectKeys } from "../../src/client/index.js";
import { freePorts, TestCluster, until } from "./cluster.js";
import { ExampleServer, pathInCheckout } from "./key-examples.js";
import { stepsOf, typeSteps } from "./terminal.js";

const WITHIN_MS = 90_000;
const GUIDE = readFileSync(pathInCheckout("docs/coding/objects.md"), "utf8");

describe("the examples of objects", function () {
  this.timeout(300_000);
  let cluster: TestCluster;
  let servers: ExampleServer[] = [];
  let run = { isOver: false };
  before(async () => {
    cluster = await TestCluster.start();
  });
  beforeEach(() => void (run = { isOver: false }));
  afterEach(async () => {
    run.isOver = true;
    await Promise.all(servers.splice(0).map((server) => server.end()));
  });
  after(() => cluster?.destroy());

  async function start(example: string, ports: readonly number[], ...more: string[]): Promise<void> {
    const path = `examples/${example}.mjs`;
    assert.ok(readFileSync(pathInCheckout(path), "utf8").trimEnd().split("\n").length <= 20);
    servers = ports.map(
      (port, i) => new ExampleServer(path, cluster.endpoints, `${example}-${i}`, port, more),
    );
    await Promise.all(servers.map((server) => server.start()));
  }

  async function must(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await cluster.cli(...args);
    assert.equal(code, 0, stdout + stderr);
    return stdout;
  }

  /** Kills, suspends and transfers the key's owner, and restarts all in turn. After each, the work has to go on. */
  async function throughFaults(key: string, progress: () => number, failed: Promise<unknown>): Promise<void> {
    const goesOn = (after: string) => {
      const before = progress();
      return Promise.race([
        failed,
        until(`it goes on after ${after}`, WITHIN_MS, () => progress() >= before + 5),
      ]);
    };
    const owner = async () => {
      const [row] = await cluster.items<{ owner: string }>("keys", "--prefix", key);
      return servers.find(({ name }) => name === row?.owner) ?? assert.fail(`${key} has no owner`);
    };
    await goesOn("the start");
    const killed = await owner();
    await killed.end("SIGKILL");
    await goesOn("a kill");
    await killed.start();
    const stopped = await owner();
    stopped.pause();
    await sleep(1_000);
    stopped.resume();
    await goesOn("a stop");
    await must("transfer", "--key", key);
    await goesOn("a transfer");
    for (const server of servers) {
      assert.equal(await server.end("SIGTERM"), 0);
      await server.start();
    }
    await goesOn("a rolling restart");
    run.isOver = true;
  }

  it("do what the guide prints", async () => {
    const [a = "", b = ""] = (await freePorts(2)).map(String);
    const steps = stepsOf(GUIDE);
    assert.ok(steps.length >= 7);
    const env = { HOLDFAST_ENDPOINTS: cluster.endpoints, no_proxy: "*" };
    await typeSteps(steps, { cwd: cluster.folder, env }, (text) =>
      text
        .replaceAll(/\b880([12])\b/g, (_, which) => (which === "1" ? a : b))
        .replace("curl ", "curl -s ")
        .replace("npx holdfast", `${process.execPath} ${pathInCheckout("bin/holdfast.js")}`)
        .replace("node examples/", `${process.execPath} ${pathInCheckout("examples")}/`),
    );
  });

  it("run the guide's test as it is printed", async () => {
    const blocks = [...GUIDE.matchAll(/```js\n([^]*?)```/g)].map(([, code = ""]) => code);
    const open = /keys\.objects\(([^]*?\n\}\))\);/.exec(blocks[0] ?? "")?.[1];
    const args = ["--input-type=module", "-e", `const open = ${open};\n${blocks.at(-1)}`];
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: pathInCheckout("") });
    assert.equal(stdout, "2 a\n");
  });

  it("lose no acknowledged message of a chat room", async () => {
    await start("room-server", await freePorts(3));
    const [own, acknowledged] = [run, [] as string[]];
    const closeCodes = new Set<unknown>();
    let sent = 0;
    const enter = async ({ port }: ExampleServer) => {
      const known = [...acknowledged];
      const socket = new WebSocket(`ws://127.0.0.1:${port}/lobby`).on("error", () => {});
      const closed = new Promise((resolve) => socket.on("close", resolve));
      const first = await Promise.race([once(socket, "message").catch(() => null), closed.then(() => null)]);
      if (first === null) return null;
      const history = new Set(JSON.parse(String(first[0])) as string[]);
      assert.deepEqual(
        known.slice(-4_000).filter((text) => !history.has(text)),
        [],
      );
      return { socket, closed };
    };
    const talk = async (server: ExampleServer) => {
      for (; !own.isOver; await sleep(20)) {
        const { socket, closed } = (await enter(server)) ?? {};
        let mine = "";
        socket?.on("message", (data: Buffer) => {
          if (!(JSON.parse(String(data)) as string[]).includes(mine)) return;
          acknowledged.push(mine);
          mine = "";
        });
        const timer = setInterval(() => {
          if (own.isOver) socket?.close();
          else if (mine === "") socket?.send((mine = String(++sent)));
        }, 20);
        closeCodes.add(await closed);
        clearInterval(timer);
      }
    };
    const talkers = Promise.all(servers.map(talk));
    await throughFaults("rooms/lobby", () => acknowledged.length, talkers);
    await talkers;
    ((await enter(servers[0] as ExampleServer)) ?? assert.fail("the room is closed")).socket.close();
    assert.ok(closeCodes.has(1006) && closeCodes.has(1012), String([...closeCodes]));
  });

  it("lose no acknowledged vote of Socket.IO's own client, which begins with long polling", async () => {
    await start("socket-io-server", await freePorts(3));
    const [own, acknowledged] = [run, [] as string[]];
    const options = {
      query: { poll: "lunch" },
      reconnectionDelay: 50,
      reconnectionDelayMax: 200,
      timeout: 5_000,
    };
    const vote = async ({ port }: ExampleServer) => {
      const socket = io(`http://127.0.0.1:${port}`, { ...options, forceNew: true });
      for (let i = 0; !own.isOver; await sleep(20)) {
        const voter = `${port}/${i++}`;
        await socket
          .timeout(2_000)
          .emitWithAck("vote", voter, "soup")
          .then(
            () => acknowledged.push(voter),
            () => {},
          );
      }
      socket.close();
    };
    const voters = Promise.all(servers.map(vote));
    await throughFaults("polls/lunch", () => acknowledged.length, voters);
    await voters;
    const stored = new Set(
      (await cluster.items<{ name: string }>("keys", "--prefix", "polls/", "--entries")).map(
        ({ name }) => name,
      ),
    );
    assert.deepEqual(
      acknowledged.filter((voter) => !stored.has(voter)),
      [],
    );
  });

  it("poll each feed at one server at a time, from its last cursor, until an operator removes the task", async () => {
    const latest = new Map<string, { after: number; epoch: number; polls: number }>();
    const faults: string[] = [];
    const feed = createServer(({ url = "" }, response) => {
      const { pathname, searchParams } = new URL(url, "http://feed");
      const [after, epoch] = [Number(searchParams.get("after")), Number(searchParams.get("epoch"))];
      const before = latest.get(pathname) ?? { after, epoch, polls: 0 };
      // A request may still be on its way when its task has ended, which is what the epoch is for.
      if (epoch >= before.epoch && after < before.after) faults.push(`${url} after ${before.after}`);
      if (epoch >= before.epoch) latest.set(pathname, { after, epoch, polls: before.polls + 1 });
      response.end(JSON.stringify({ cursor: after + 1 }));
    }).listen(0, "127.0.0.1");
    await once(feed, "listening");
    try {
      const tenants = ["t1", "t2", "t3", "t4", "t5", "t6"];
      await start("poller", Array<number>(3).fill((feed.address() as AddressInfo).port), ...tenants);
      const slowest = () => Math.min(...tenants.map((tenant) => latest.get(`/${tenant}`)?.polls ?? 0));
      await throughFaults("pollers/t1", slowest, new Promise(() => {}));
      assert.deepEqual(faults, []);
      const owners = async () =>
        (await cluster.items<{ owner: string }>("keys", "--prefix", "pollers/")).map(({ owner }) => owner);
      await until("each server has a task", WITHIN_MS, async () => new Set(await owners()).size === 3);
      assert.match(
        await must("explain", "key", "pollers/t1", "--entries"),
        /cursor[^]*in 1 entry\. It is a kept task\./,
      );
      await until(
        "it is removed",
        WITHIN_MS,
        async () => (await cluster.cli("keys", "remove", "pollers/t1", "--yes")).code === 0,
      );
      assert.equal((await owners()).length, 5);
    } finally {
      feed.close().closeAllConnections();
    }
  });

  it("show a key's size and alarm to operators", async () => {
    const keys = connectKeys({ nodes: cluster.endpoints.split(","), server: "shown", group: "shown" });
    await keys
      .objects(() => ({}))
      .use("shown/k", (_, key) =>
        key.update(
          (entries) => void key.setAlarm(entries.set("raw", Uint8Array.of(0, 255)) && Date.UTC(2100, 0)),
        ),
      );
    await keys.leave();
    assert.match(await must("keys", "--prefix", "shown/"), /SIZE +ALARM\n.* 69 B +2100-01-01T00:00:00Z\n/);
    assert.match(await must("keys", "--prefix", "shown/", "--entries"), /raw +2 B +- +base64:AP8=/);
  });
});
