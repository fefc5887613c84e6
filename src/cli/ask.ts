import { createInterface } from "node:readline/promises";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { printable } from "../wire/format.js";
import type { CliContext } from "./context.js";
import { usageError } from "./usage-error.js";

/** At a terminal, names what clients would lose and asks, if they would lose anything. A script is not asked, and goes on. */
export async function consentToHarms(
  context: Pick<CliContext, "say">,
  question: string,
  yes: boolean | undefined,
  harms: () => readonly string[] | Promise<readonly string[]>,
): Promise<void> {
  if (yes || process.stdin.isTTY !== true) return;
  const found = await harms();
  for (const harm of found) context.say(`warning: ${printable(harm)}`);
  if (found.length > 0) await consent(question, false);
}

/** Asks before something that clients feel or that cannot be taken back; throws unless the user says yes. */
export async function consent(question: string, yes: boolean): Promise<void> {
  if (yes) return;
  if (process.stdin.isTTY !== true)
    throw usageError(
      "confirmation is required, and standard input is not a terminal",
      `add --yes to confirm: ${question}`,
    );
  const ask = createInterface({ input: process.stdin, output: process.stderr });
  try {
    const response = await ask.question(`${question} [y/N] `);
    if (!/^y(es)?$/i.test(response.trim()))
      throw new HoldfastError(ErrorCode.CANCELLED, "nothing was done", { next: "holdfast status" });
  } finally {
    ask.close();
  }
}
