/** Large objects, many objects and many alarms. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { spread } from "../key-requests.js";
import { figure, table } from "../markdown.js";
import { forAll, load, type Send, startGroup } from "./rig.js";

const SCALE = Number(process.env["SCALE"] || 1);
const LARGE = JSON.stringify({ large: 64 });

interface Counts {
  readonly open: number;
  readonly alarms: number;
  readonly latestMs: number;
  readonly bytes: number;
}

/** From the kill of an object's owner until its heir responds. */
async function failovers(nodes: readonly string[], rounds: number): Promise<string[][]> {
  const pauses = new Map<string, number[]>([
    ["{}", []],
    [LARGE, []],
  ]);
  for (const [body, times] of pauses)
    for (let round = 0; round < rounds; round++) {
      const { servers, senders, stop } = await startGroup(
        nodes,
        "holdfast",
        Array<string>(2).fill(`kill-${body.length}-${round}`),
      );
      const [atOwner, atHeir] = senders as [Send, Send];
      await Promise.all([atOwner("PUT", "/key", body), atHeir("POST", "/other")]);
      // The watchdog starts after its server.
      await sleep(1_500);
      await atHeir("GET", "/key");
      const beganMs = performance.now();
      await servers[0]?.end("SIGKILL");
      while ((await atHeir("GET", "/key").catch(() => "")) !== "1")
        assert.ok(performance.now() - beganMs < 30_000);
      times.push(performance.now() - beganMs);
      await stop();
    }
  return [...pauses].map(([body, times]) => [
    `from \`kill -9\` until the heir responds, ${body === LARGE ? "4 MiB" : "one entry"}, ms`,
    spread(times),
  ]);
}

export async function objectSizes(
  _directory: string,
  nodes: readonly string[],
  rounds: number,
): Promise<string[][]> {
  const rows = await failovers(nodes, rounds);
  const { inTurn: send, stop } = await startGroup(nodes, "holdfast", ["sizes"]);
  try {
    const counts = async () => JSON.parse(await send("GET", "/")) as Counts;
    await send("PUT", "/large", LARGE);
    const ratios: number[] = [];
    const rateOf = async (path: string) => (await load(1, 1_000, () => send("POST", path))).rate;
    for (let round = 0; round <= rounds; round++)
      ratios.push((await rateOf("/small")) / (await rateOf("/large")));
    rows.push([
      "time of a small change in a key of 4 MiB, times that in an empty one",
      spread(ratios.slice(1)),
    ]);
    const [objects, alarms] = [100_000 * SCALE, 30_000 * SCALE];
    const beganMs = performance.now();
    await forAll(objects, (i) => send("POST", `/${i}`));
    const [{ open, bytes }, rate] = [await counts(), (1_000 * objects) / (performance.now() - beganMs)];
    assert.ok(open >= objects);
    rows.push(
      [`one server with ${figure(objects)} open objects: memory, MiB`, figure(bytes / 2 ** 20)],
      ["new objects a second, each with a change", figure(rate)],
    );
    // They are all set before the first is due.
    const firstMs = Date.now() + (1_000 * alarms) / rate + 1_000;
    await forAll(alarms, (i) => send("PUT", `/${i}`, JSON.stringify({ alarmMs: firstMs + 2 * i })));
    while ((await counts()).alarms < alarms) await sleep(500);
    rows.push([
      `of ${figure(alarms)} alarms in ${60 * SCALE} s, the latest was late by, ms`,
      figure((await counts()).latestMs),
    ]);
    return [table(["objects", "measured"], rows)];
  } finally {
    await stop();
  }
}
