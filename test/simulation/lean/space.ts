import { ErrorCode, HoldfastError } from "../../../src/wire/errors.js";
import { SECOND_US } from "./outages.js";
import type { LeanWorld } from "./world.js";

/** Repeats a call for as long as the leader's disk is full. If that lasts, the step of its client does not end. */
export async function whenSpace<T>(world: LeanWorld, call: () => Promise<T>): Promise<T> {
  for (; ; await world.pause(SECOND_US / 2))
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof HoldfastError) || error.code !== ErrorCode.DISK_FULL) throw error;
      world.sim.tally.situation("call rejected for a full disk");
    }
}
