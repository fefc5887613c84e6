/** Costs that must not grow with the number of keys. */
import assert from "node:assert/strict";
import { figure } from "../markdown.js";
import { many } from "./clients.js";
import type { Part } from "./main.js";
import { Rig, secondsUntil } from "./rig.js";
import { isServed } from "./waiting.js";

const READS = 20_000;
const READS_AT_ONCE = 32;

export const pages: Part = (size) =>
  Rig.run(async (rig) => {
    const count = Math.ceil(300_000 * size);
    const owner = await rig.start("server", 0, { server: "owner", balance: true });
    await owner.claim(0, count);
    // The first listing warms up.
    await owner.list();
    const listS = await secondsUntil("all keys are listed", async () => (await owner.list()) === count);
    const peer = await rig.start("server", 1, { server: "peer", balance: true });
    await secondsUntil("a key has moved", async () => (await peer.gained()) > 0);
    const [before, wanted] = [await peer.gained(), 0.4 * count];
    const balanceS = await secondsUntil("the keys are balanced", async () => (await peer.gained()) >= wanted);
    return {
      "listing 300,000 keys": figure(listS, "s"),
      "balancing them, keys a second": figure(((await peer.gained()) - before) / balanceS),
    };
  });

export const reads: Part = (size) =>
  Rig.run(async (rig) => {
    const [few, all] = [Math.ceil(5_000 * size), Math.ceil(50_000 * size)];
    const server = await rig.start("server", 0, { server: "server" });
    const port = await server.port();
    await server.claim(0, all);
    let next = 0;
    const msFor = async (count: number, keys: number) => {
      const beganMs = performance.now();
      await many(count, READS_AT_ONCE, async () => assert.ok(await isServed(port, next++ % keys)));
      return performance.now() - beganMs;
    };
    await msFor(Math.max(all, READS), all);
    let [fewMs, allMs] = [0, 0];
    // The two take turns, since the machine's speed varies.
    for (let round = 0; round < 5; round++) {
      fewMs += await msFor(READS / 2, few);
      allMs += await msFor(READS / 2, all);
    }
    return {
      "rate of reads through `route` over 50,000 keys, as a part of that over 5,000": figure(fewMs / allMs),
    };
  });
