import assert from "node:assert/strict";
import type { Loss, MovingAddress, SmbClient } from "./hosts.js";

/** Answered writes before a node is lost, and afterwards. */
const WRITES = 50;
const RECORD = 8;
const LOCKED = 10;

/**
 * The node with the address is lost while clients hold files, cache them, lock them and write, and others want their locks.
 * Answers the longest time in ms for which a client had no response.
 */
export async function round(hosts: MovingAddress, how: Loss, name: string): Promise<number> {
  await hosts.untilWell();
  const holders = [1, 2].map((i) => hosts.client(`${name}-${i}`, "hold"));
  for (const holder of holders) {
    await holder.until("wrote", WRITES);
    assert.deepEqual(
      holder.all("holds").map(({ what }) => what),
      ["holds 2 7"],
      "persistent, with everything cached",
    );
  }
  // Right after a start the address may still have moved, to the host that was ready first.
  const node = await hosts.untilWell();
  const backs = holders.map((holder) => holder.all("back").length);
  await hosts.lose(node, how);
  const others = hosts.lab.nodes.filter((each) => each !== node);
  const rivals = holders.map(({ file }, i) => hosts.client(file, "rival", others[i]?.address));
  for (const [i, holder] of holders.entries()) {
    await holder.until("back", (backs[i] ?? 0) + 1);
    await holder.until("wrote", holder.all("wrote").length + WRITES);
  }
  // They have reached the file, and were told that it is locked.
  for (const rival of rivals) await rival.until("refused");
  await hosts.restore(node, how);
  await hosts.untilWell();
  for (const [i, holder] of holders.entries()) {
    assert.equal(await holder.finish(), 0, `the client of ${holder.file}`);
    const wrote = holder.all("wrote");
    const rival = rivals[i] as SmbClient;
    await rival.until("locked");
    const early = rival.all("locked").filter(({ atMs }) => atMs < (wrote.at(-1)?.atMs ?? Infinity));
    assert.deepEqual(early, [], "nobody else had the lock meanwhile");
    assert.equal(await rival.finish(), 0, `the rival at ${rival.file}`);
    const records = wrote.map((_, n) => `${String(n).padStart(RECORD - 1, "0")}\n`);
    assert.equal(
      hosts.read(holder.file).slice(LOCKED),
      records.join(""),
      "every answered write is in the file",
    );
  }
  return Math.max(...holders.map((holder) => holder.longestPauseMs()));
}
