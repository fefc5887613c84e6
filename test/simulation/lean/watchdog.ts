import type { Watchdog } from "../../../src/client/index.js";
import type { Prng } from "../../../src/testing/sim/prng.js";
import { HoldfastError } from "../../../src/wire/errors.js";
import { SECOND_US } from "./outages.js";
import type { LeanWorld } from "./world.js";

/** The watchdog of one run of a program. Its report comes at once, late, twice or never, and to any node. */
export class LeanWatchdog implements Watchdog {
  private readonly reports = new Set<Parameters<Watchdog["watch"]>[0]>();

  constructor(
    private readonly world: LeanWorld,
    private readonly prng: Prng,
  ) {}

  watch(report: Parameters<Watchdog["watch"]>[0], addresses: readonly string[]): void {
    if (addresses.length > 0) this.reports.add(report);
    else this.reports.delete(report);
  }

  warn(): void {}

  processEnded(): void {
    const { prng, world } = this;
    for (const { node, secret } of this.reports)
      for (let copies = prng.pick([0, 1, 1, 2]); copies > 0; copies--) {
        const lateUs = prng.exponential(prng.pick([5_000, 5_000, 3 * SECOND_US]));
        world.sim.after(lateUs, () => this.send(node, secret));
      }
  }

  private send(node: string, secret: Uint8Array): void {
    const { world } = this;
    const { process, coordinator } = this.prng.pick(world.nodes);
    const heard = () =>
      world.sim.tally.situation(`watchdog reported a ${node === "" ? "holder" : "key server"}`);
    const rejected = (error: unknown) => {
      if (!(error instanceof HoldfastError)) throw error;
    };
    process?.bind(
      () => coordinator && world.follow(coordinator.reportEnd(node, secret).then(heard, rejected)),
    )();
  }
}
