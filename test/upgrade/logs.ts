import assert from "node:assert/strict";
import { createStateMachine } from "../../src/state/index.js";
import { decodeCommand } from "../../src/wire/decoded.js";
import { v1 } from "../../src/wire/index.js";
import { type LoggedRun, recordsDigest } from "./recorded.js";

const kindOf = (command: v1.ICommand): string => Object.keys(command).join();

/** This program gives the recorded digest after each entry, and the recorded records at the end. */
export function assertReplays({ name, entries, records }: LoggedRun): void {
  const machine = createStateMachine();
  for (const [index, clusterTimeMs, bytes, digest] of entries) {
    const command = decodeCommand(Buffer.from(bytes, "base64"));
    machine.apply(command, { index, clusterTimeMs });
    if (machine.digest() !== digest)
      assert.fail(`${name}: entry ${index} does something else: ${JSON.stringify(command)}`);
  }
  assert.equal(recordsDigest(machine.takeDirty()), records, name);
}

/** The names of the commands in these logs, those in batches too. */
export function commandsIn(runs: readonly LoggedRun[]): Set<string> {
  const kinds = new Set<string>();
  const note = (command: v1.ICommand): void => {
    kinds.add(kindOf(command));
    command.batch?.commands?.forEach(note);
  };
  for (const { entries } of runs)
    for (const [, , bytes] of entries) note(v1.Command.decode(Buffer.from(bytes, "base64")));
  return kinds;
}
