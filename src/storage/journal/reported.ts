import { HoldfastError } from "../../wire/errors.js";
import { REBUILD_FROM_PEERS, storageFailed } from "../errors.js";
import { openError } from "../directory-errors.js";
import { Damage } from "./files.js";

/** What went wrong with a directory, as an error that the product's interfaces know. */
export function reported(directory: string, thrown: unknown): HoldfastError {
  if (thrown instanceof HoldfastError) return thrown;
  if (thrown instanceof Damage) return storageFailed(thrown.message, REBUILD_FROM_PEERS, thrown);
  return openError(directory, thrown as Error);
}
