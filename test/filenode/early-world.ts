import assert from "node:assert/strict";
import type { CoordinatorClient } from "../../src/coordinator/api.js";
import { access } from "../../src/wire/access.js";
import { v1 } from "../../src/wire/index.js";
import { guidOf, quiet, TestClient, World } from "./world.js";

/** Test time passes only when a test says so: until then a deferred command waits for another to carry it. */
export const DEFER_MS = 5;

/** An open without a lease or a durable handle, as in the compounds of Linux. */
export const PLAIN = { kind: v1.HandleKind.PLAIN, createGuid: null, unrecorded: true } as const;

/** An open with a durable v2 context and a lease for reads, writes and the handle. */
export function leased(name: string, kind = v1.HandleKind.PERSISTENT): Partial<v1.IOpenRequest> {
  const lease = { key: guidOf(`lease ${name}`), state: 7, version: 2 };
  return { kind, createGuid: guidOf(name), lease, unrecorded: true };
}

export const READING = { disposition: v1.Disposition.OPEN, desiredAccess: access.readData } as const;

/** Alice at n1 and Bob at n2. Both nodes defer. */
export async function earlyWorld(through = (inner: CoordinatorClient) => inner) {
  const world = new World();
  world.init();
  const n1 = await world.start("n1", { deferMs: DEFER_MS, coordinator: through(world.coordinator.client()) });
  const n2 = await world.start("n2", { deferMs: DEFER_MS });
  const alice = await TestClient.make(1).open(n1);
  const bob = await TestClient.make(2, "bob").open(n2);
  /** Sends what is deferred. */
  const flush = async () => {
    world.time.advance(DEFER_MS);
    await quiet();
  };
  return { world, n1, n2, alice, bob, flush };
}

/** Fails if the call has a response although no time has passed. */
export async function assertWaits(call: Promise<unknown>): Promise<void> {
  assert.equal(await Promise.race([call, quiet().then(() => "waits")]), "waits");
}

/** A log that commits only when it is stepped, so that the rounds which a request waits for can be counted. */
export class SteppedLog {
  entries = 0;
  private stepping = false;
  private readonly proposed: (() => void)[] = [];

  readonly through = (inner: CoordinatorClient): CoordinatorClient => ({
    ...inner,
    execute: async (command, deadlineMs, take) => {
      this.entries += 1;
      if (this.stepping) await new Promise<void>((commit) => this.proposed.push(commit));
      return inner.execute(command, deadlineMs, take);
    },
  });

  /** How often the log had to commit until the work was done. */
  async rounds(work: () => Promise<unknown>): Promise<number> {
    this.stepping = true;
    const done = work().then(() => true);
    let rounds = 0;
    while (!(await Promise.race([done, quiet().then(() => false)]))) {
      assert.ok(this.proposed.length > 0, "it waits, but not for the log");
      rounds += 1;
      this.commit();
    }
    this.stepping = false;
    this.commit();
    return rounds;
  }

  private commit(): void {
    for (const commit of this.proposed.splice(0)) commit();
  }
}
