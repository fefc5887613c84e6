import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Guest } from "../../lab/guest/guest.js";
import { CHECKOUT } from "../../lab/network.js";

const PROGRAM = [
  "python3",
  "-c",
  readFileSync(join(CHECKOUT, "test", "kernel", "nfs", "delegations.py"), "utf8"),
];

/** Runs a case of delegations.py, and resolves with its output. `act` runs when the case has printed a line and waits. */
export async function delegationCase(
  guest: Guest,
  words: readonly string[],
  act?: (line: string) => Promise<unknown>,
): Promise<string> {
  if (act === undefined) return guest.must([...PROGRAM, ...words]);
  const { stdio, result } = guest.spawn([...PROGRAM, ...words], { timeoutMs: 120_000 });
  const line = await Promise.race([once(stdio, "data"), result.then(() => null)]);
  if (line !== null) await act(String(line).trim());
  stdio.end();
  const { code, stdout, stderr } = await result;
  assert.equal(code, 0, stderr);
  return stdout;
}
