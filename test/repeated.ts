import { channel } from "node:diagnostics_channel";

/** A test calls this before it tries again what has failed. scripts/test-reporter.mjs listens, and the summary of a run lists each. */
export function noteRepeat(why: string): void {
  const line = why.split("\n")[0];
  console.log(`      (repeated: ${line})`);
  channel("holdfast.test.repeated").publish(line);
}
