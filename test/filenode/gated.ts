import type { Vfs } from "../../src/vfs/api.js";
import { shareGate, ShareRoot } from "../../src/vfs/share-gate.js";
import { ThreadBudget } from "../../src/vfs/thread-budget.js";
import { TestLease } from "./world.js";

/** The share "demo" as the clients of a node with a fence reach it. */
export function gated(vfs: Vfs, threads = 120): Vfs {
  return shareGate(
    new ShareRoot("demo").replace(vfs),
    { budget: new ThreadBudget(threads), group: () => "" },
    { name: "n1", lease: new TestLease(1), changes: { inFlight: 0 } },
  );
}
