import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { KeyRow } from "../tables/resume-keys.js";
import { fail, failed, type Tx } from "../tx.js";
import { checkNode } from "./fence.js";

/** Lets a file server at a key only while it owns it, under the present epoch. */
export function keyFence(
  tx: Tx,
  key: string,
  node: string,
  incarnation: number,
  epoch: number,
): { readonly row: KeyRow } | (v1.ICommandResult & { readonly error: v1.IErrorDetail }) {
  const row = tx.store.keys.byName.get(key);
  if (row === undefined) return rejection(fail(ErrorCode.UNKNOWN_KEY, `no resume key "${key}" is known`));
  const extras = { owner: tx.store.address(row.owner), epoch: row.epoch };
  if (row.epoch !== epoch)
    return rejection(
      fail(
        ErrorCode.STALE_EPOCH,
        `resume key "${key}" is at epoch ${row.epoch}, the call has ${epoch}`,
        extras,
      ),
    );
  if (row.owner !== node || row.ownerIncarnation !== incarnation)
    return rejection(
      fail(
        ErrorCode.NOT_OWNER,
        `resume key "${key}" is owned by ${row.owner}/${row.ownerIncarnation}`,
        extras,
      ),
    );
  // Declared down without an heir it still owns the key, and may not touch it: another may claim it at any moment.
  const down = checkNode(tx, node, incarnation);
  if (down !== null) return rejection(failed(down));
  return { row };
}

type KeyCommand<C> = (tx: Tx, row: KeyRow, command: C) => v1.ICommandResult;

/**
 * Runs a command of a key's owner at most once, and never after a later one. A server that gets no response sends its command
 * to another coordinator, and the first may still commit its copy long afterwards. `repeat` responds to a copy of the latest.
 */
export function inOrder<C extends { readonly sequence: number }>(
  tx: Tx,
  row: KeyRow,
  command: C,
  run: KeyCommand<C>,
  repeat: KeyCommand<C>,
): v1.ICommandResult {
  const { sequence } = command;
  if (sequence === 0 || !tx.has("orderedKeys")) return run(tx, row, command);
  if (sequence < row.sequence) return overtaken(row.key, sequence, row.sequence);
  if (sequence === row.sequence && !row.rejected) return { ...repeat(tx, row, command), repeated: true };
  row.sequence = sequence;
  row.rejected = false;
  tx.store.touch(row);
  const result = run(tx, row, command);
  if (result.error) row.rejected = true;
  return result;
}

export function overtaken(key: string, sequence: number, latest: number): v1.ICommandResult {
  return fail(
    ErrorCode.SEQUENCE_MISORDERED,
    `command ${sequence} on resume key "${key}" comes after command ${latest} of the same server`,
  );
}

function rejection(result: v1.ICommandResult): v1.ICommandResult & { readonly error: v1.IErrorDetail } {
  return result as v1.ICommandResult & { readonly error: v1.IErrorDetail };
}
