/**
 * Preloaded into a node: appends to the file LOOP_WATCH the CPU time of each long turn of its event loop. It counts the main
 * thread's own time, so waiting for a core is no hold.
 */
import { appendFileSync, openSync, readSync } from "node:fs";
import { isMainThread } from "node:worker_threads";

const LOOK_MS = 10;
const NOTED_MS = 20;
/** USER_HZ is 100 on Linux. */
const TICK_MS = 10;

const file = process.env["LOOP_WATCH"];
// Not in the node's helper processes.
delete process.env["LOOP_WATCH"];

if (file !== undefined && isMainThread) {
  const stat = openSync(`/proc/self/task/${process.pid}/stat`, "r");
  const buffer = Buffer.alloc(512);
  const cpuMs = () => {
    const line = buffer.toString("latin1", 0, readSync(stat, buffer, 0, buffer.length, 0));
    const [user, system] = line.slice(line.lastIndexOf(")")).split(" ").slice(12, 14);
    return (Number(user) + Number(system)) * TICK_MS;
  };
  let before = cpuMs();
  setInterval(() => {
    const now = cpuMs();
    if (now - before >= NOTED_MS) appendFileSync(file, `${now - before}\n`);
    before = now;
  }, LOOK_MS).unref();
}
