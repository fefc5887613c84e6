import type { StateView } from "../state/index.js";
import type { v1 } from "../wire/index.js";

/**
 * The bytes of the resume keys' states that a command handles without carrying them. Every member writes a key's whole record again
 * at any change, and a claim's response has the state, so a command of a few bytes can cost as much as a large store.
 */
export function stateBytesOf(command: v1.ICommand, state: StateView): number {
  if (command.batch)
    return (command.batch.commands ?? []).reduce((sum, each) => sum + stateBytesOf(each, state), 0);
  const named = command.claimKey ?? command.updateKey ?? command.handOverKey ?? command.beginEffect?.effect;
  return named?.key ? state.keyStateBytes(named.key) : 0;
}
