/** What one client's load costs another. */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { figure } from "../markdown.js";
import { type FloodKind, LARGE_BYTES } from "./clients.js";
import type { Part } from "./main.js";
import { Rig, secondsUntil } from "./rig.js";

const FLOOD_MS = 8_000;
/** Node.js gives a process half of its container's memory as its heap. */
const LIMIT_MIB = 1_024;

const writtenBytes = (pid = 0) =>
  Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1]);

export function flood(what: string, kind: FloodKind, count: number, servers = 1): Part {
  return (size) =>
    Rig.run(async (rig) => {
      const all = await Promise.all(
        Array.from({ length: servers }, (_, i) =>
          rig.start("flooder", i, `flood-${i}`, kind, Math.ceil(count * size)),
        ),
      );
      const other = await rig.start("bystander", 1);
      const written = () => Math.max(...rig.nodes.map(({ process }) => writtenBytes(process.pid)));
      const [term, writtenBefore] = [await rig.metric("raft_term"), written()];
      await other.longestMs();
      await Promise.all(all.map((each) => each.begin()));
      await sleep(FLOOD_MS);
      const calls = (await Promise.all(all.map((each) => each.done()))).reduce((sum, each) => sum + each);
      const bytes = written() - writtenBefore;
      const [longestMs, elections] = [await other.longestMs(), (await rig.metric("raft_term")) - term];
      return {
        [`longest wait beside ${what}; elections; their calls a second`]: `${figure(longestMs, "ms")}; ${elections}; ${figure((1_000 * calls) / FLOOD_MS)}`,
        ...(kind === "large" &&
          servers === 1 && {
            "bytes that a node writes for each byte of those states": figure(bytes / calls / LARGE_BYTES),
          }),
      };
    });
}

/**
 * The wait is that for a few slices of the takeover. With 32 keys in a slice in the place of 500, it is about a third as long, and
 * the takeover, for which alarms and tasks wait, nearly three times as long.
 */
export const death: Part = (size) =>
  Rig.run(async (rig) => {
    const count = Math.ceil(100_000 * size);
    const owner = await rig.start("server", 0, { server: "owner", watchdog: true });
    await owner.claim(0, count);
    const peer = await rig.start("server", 2, { server: "peer" });
    const other = await rig.start("bystander", 1);
    await sleep(1_000);
    await other.longestMs();
    owner.kill();
    await secondsUntil("the peer has all keys", async () => (await peer.gained()) >= count);
    return { "longest wait when a server with 100,000 keys dies": figure(await other.longestMs(), "ms") };
  });

/** The takeover and the claims are small commands that make the nodes write large states again. */
export const restart: Part = (size) =>
  Rig.run(async (rig) => {
    const count = Math.ceil(1_000 * size);
    const start = () => rig.start("flooder", 0, "flood", "large", count);
    const first = await start();
    await first.begin();
    await secondsUntil("all states are stored", async () => (await first.done()) >= count);
    first.kill();
    const other = await rig.start("bystander", 1);
    await sleep(1_000);
    await other.longestMs();
    await start();
    return {
      "longest wait when a server claims 1,000 large keys again": figure(await other.longestMs(), "ms"),
    };
  });

export const memory: Part = async (size) => {
  const label = "peak memory of a node with the heap of a 1 GiB container, whose keys fill its budget";
  if (size < 1) return { [label]: "" };
  process.env["NODE_OPTIONS"] = `--max-old-space-size=${LIMIT_MIB / 2}`;
  return Rig.run(async (rig) => {
    delete process.env["NODE_OPTIONS"];
    await (await rig.start("server", 0, { server: "filler" })).fill();
    return { [label]: figure(Math.max(...rig.nodes.map((node) => node.memoryMb("VmHWM"))), "MiB") };
  });
};
