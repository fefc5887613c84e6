/** What shares without clients cost on CephFS: at a start, at rest, at a node's restart and after a remount. As root; SHARES=n. */
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type Session } from "../src/client/index.js";
import { fenced } from "../test/lab/fences.js";
import { Lab } from "../test/lab/lab.js";
import { until } from "../test/until.js";

const SHARES = Number(process.env["SHARES"] || 100);
const SETTLE_MS = 60_000;
const WINDOW_MS = 15_000;
const WARM_UP_MS = 5_000;

const print = (what: string, figure: string) => process.stdout.write(`${what.padEnd(44)}${figure}\n`);

async function timed(what: string, work: () => Promise<unknown>): Promise<void> {
  const beganMs = performance.now();
  await work();
  print(what, `${((performance.now() - beganMs) / 1_000).toFixed(1)} s`);
}

/** The CPU time of all that this process has started. */
function labCpuMs(): number {
  const processes = readdirSync("/proc").flatMap((pid) => {
    try {
      const stat = readFileSync(`/proc/${Number(pid)}/stat`, "utf8");
      const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
      return { pid, parent: fields[1], ms: (Number(fields[11]) + Number(fields[12])) * 10 };
    } catch {
      return [];
    }
  });
  const below = (parent: string): number =>
    processes.reduce((sum, each) => sum + (each.parent === parent ? each.ms + below(each.pid) : 0), 0);
  return below(String(process.pid));
}

async function filesPerSecond(session: Session, forMs: number): Promise<number> {
  let files = 0;
  for (const endMs = performance.now() + forMs; performance.now() < endMs; files++)
    await session.writeFile(`share${SHARES - 1}:/file${files % 50}`, "content");
  return Math.round((files * 1_000) / forMs);
}

async function inLab(count: number, measure: (lab: Lab) => Promise<void>): Promise<void> {
  const shares = Array.from({ length: count }, (_, i) => ({ name: `share${i}` }));
  const lab = await Lab.create({ ...fenced("ceph"), shares });
  try {
    for (const node of lab.nodes) node.startServices();
    await timed(`a new cluster is ready, shares: ${count}`, () => lab.untilReady());
    await measure(lab);
  } catch (error) {
    process.stderr.write(lab.logs());
    throw error;
  } finally {
    await lab.close();
  }
}

await inLab(1, async () => {});
await inLab(SHARES, async (lab) => {
  for (let fromMs = 0; fromMs <= SETTLE_MS; fromMs += WINDOW_MS) {
    const beforeMs = labCpuMs();
    await sleep(WINDOW_MS);
    print(
      `nodes and storage, from ${fromMs / 1_000} s`,
      `${((labCpuMs() - beforeMs) / WINDOW_MS).toFixed(2)} cores`,
    );
  }
  const [n1, , n3] = lab.nodes;
  const session = await connect({ nodes: [n1.grpc] });
  await filesPerSecond(session, WARM_UP_MS);
  print("small files at n1", `${await filesPerSecond(session, WINDOW_MS)}/s`);
  const [during] = await Promise.all([
    filesPerSecond(session, 2 * WINDOW_MS),
    timed("n3 has restarted", async () => {
      await n3.stop();
      n3.start();
      await n3.untilReady();
    }),
  ]);
  print("small files in the 30 s from its stop", `${during}/s`);
  print("small files afterwards", `${await filesPerSecond(session, WINDOW_MS)}/s`);
  await session.close();
  await n3.unmount("crash");
  await until("n3 serves no more", SETTLE_MS, async () => !(await fetch(`http://${n3.http}/readyz`)).ok);
  await n3.mount();
  await timed("n3 serves from a new mount", () => n3.untilReady());
  process.stdout.write((await lab.cli("status")).stdout.slice(0, 2_000));
});
