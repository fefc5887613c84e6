/** CI runs each kind of failure once. `make test-soak` runs every test that imports this file again, with its full counts. */
import { randomInt } from "node:crypto";

export const SOAK: boolean = process.env["HOLDFAST_TEST_SOAK"] === "1";

/** A count or a duration. */
export const repeats = (inCi: number, inSoak: number): number => (SOAK ? inSoak : inCi);

/**
 * The seed of a random test. It is fixed in CI, so that a commit that has passed passes again. In a soak the runner draws a new SEED
 * for each job, and prints it.
 */
export const seedOr = (inCi: number): number => Number(process.env["SEED"] || inCi);

/** `count` consecutive seeds. */
export const seedsOr = (firstInCi: number, count: number): number[] =>
  Array.from({ length: count }, (_, i) => seedOr(firstInCi) + i);

/** Far above the seeds that CI has tried. */
export const newSeed = (): number => randomInt(1_000_000, 2 ** 30);

/** A test for which CI has no time. The other tiers list it as `SOAK ONLY`: scripts/test-reporter.mjs knows it by this ending. */
export function itInSoak(title: string, test: () => Promise<unknown>): void {
  if (SOAK) it(title, test);
  else it(`${title} (soak only)`);
}

/** The same for a suite. The other tiers do not run its hooks either, and so start no lab for it. */
export function describeInSoak(title: string, suite: (this: Mocha.Suite) => void): void {
  if (SOAK) describe(title, suite);
  else it(`${title} (soak only)`);
}
