import { setTimeout as sleep } from "node:timers/promises";
import type { Lab } from "../lab/lab.js";
import type { LabNode } from "../lab/node.js";

/** Holds up every commit for some 40 ms, which is less than an election takes. */
export async function withSlowCommits(
  lab: Lab,
  work: () => Promise<unknown>,
  spared?: LabNode,
): Promise<void> {
  const served = spared ?? (await lab.virtualIpOwner());
  const others = lab.nodes.filter((node) => node !== served);
  let isOver = false;
  const working = work().finally(() => (isOver = true));
  working.catch(() => undefined);
  while (!isOver) {
    for (const signal of ["SIGSTOP", "SIGCONT"] as const) {
      for (const node of others) node.process?.kill(signal);
      await sleep(signal === "SIGSTOP" ? 40 : 20);
    }
  }
  await working;
}
