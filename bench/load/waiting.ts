/** What clients cost while they wait for something that has failed. */
import assert from "node:assert/strict";
import { Agent, get } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { figure } from "../markdown.js";
import type { Part } from "./main.js";
import { Rig, secondsUntil } from "./rig.js";

const OUTAGE_MS = 30_000;
const GIVE_UP_MS = 2_000;
/** A session is idle 5 s after its last use. */
const IDLE_MS = 7_000;
const COUNTED_MS = 3_000;

const agent = new Agent({ keepAlive: true, timeout: 3_000 });

/** Whether a request for this key is served in time. */
export function isServed(port: number, key: number | string, withinMs = 30_000): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (served: boolean) => (clearTimeout(timer), resolve(served));
    const request = get({ host: "127.0.0.1", port, path: `/${key}`, agent }, (response) =>
      response.resume().on("close", () => end(response.statusCode === 200)),
    ).on("error", () => end(false));
    const timer = setTimeout(() => request.destroy(), withinMs);
  });
}

export const outage: Part = (size) =>
  Rig.run(async (rig) => {
    const server = await rig.start("server", 0, { server: "server" });
    const port = await server.port();
    const signal = (name: NodeJS.Signals) =>
      rig.cluster.followers.forEach(({ process }) => process.kill(name));
    let [sent, isOver] = [0, false];
    signal("SIGSTOP");
    const beganMs = performance.now();
    const load = (async () => {
      for (; !isOver; await sleep(10))
        for (; sent < (500 * size * (performance.now() - beganMs)) / 1_000; sent++)
          void isServed(port, sent % 3 === 0 ? `new/${sent}` : sent % 100, GIVE_UP_MS);
    })();
    await sleep(OUTAGE_MS);
    signal("SIGCONT");
    const seconds = await secondsUntil("a new key is served", () => isServed(port, "probe")).finally(
      () => (isOver = true),
    );
    await load;
    return {
      "from the end of an outage of 30 s with 500 requests a second until a new key is served; keys made": `${figure(seconds, "s")}; ${await server.list()}`,
    };
  });

export const deadOwner: Part = (size) =>
  Rig.run(async (rig) => {
    const count = Math.ceil(300 * size);
    const owner = await rig.start("server", 0, { server: "owner" });
    await owner.claim(0, count);
    const port = await (await rig.start("server", 1, { server: "peer" })).port();
    const before = await rig.metric("raft_applied_index");
    owner.kill();
    const served = await Promise.all(Array.from({ length: count }, (_, key) => isServed(port, key)));
    assert.ok(served.every(Boolean), "a request was not served");
    return {
      "log entries until 300 requests for the keys of a dead owner are served": String(
        (await rig.metric("raft_applied_index")) - before,
      ),
    };
  });

export const idleSessions: Part = (size) =>
  Rig.run(async (rig) => {
    const sessions = await rig.start("sessions", 0, Math.ceil(10_000 * size));
    await sleep(IDLE_MS);
    rig.cluster.leader.process.kill("SIGKILL");
    const seconds =
      (await secondsUntil("a session notices", async () => (await sessions.away()) > 0)) +
      (await secondsUntil("all sessions are back", async () => (await sessions.away()) === 0));
    await sessions.useEach();
    await sleep(IDLE_MS);
    const before = await sessions.attempts();
    await sleep(COUNTED_MS);
    return {
      "10,000 idle sessions after the leader's kill: all back; connection attempts in 3 s afterwards": `${figure(seconds, "s")}; ${(await sessions.attempts()) - before}`,
    };
  });
