/** `--state`: one value for each key, which requests bring to the app and responses replace. */
import { KeyQueues } from "../../client/keys/key-queues.js";
import type { Entries, ObjectKey } from "../../client/keys/objects/object-api.js";
import type { ResponseHead } from "../../client/keys/routing/relay/response-head.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { STATE_HEADER } from "./app-headers.js";

/** Common servers take 8 KiB for all headers of a request. */
export const STATE_BYTES_MAX = 4_096;
const ENTRY = "state";
const SAFE = new Set(["GET", "HEAD", "OPTIONS", "TRACE", "PROPFIND", "REPORT", "QUERY"]);

export const isChanging = ({ method = "" }: { readonly method?: string | undefined }): boolean =>
  !SAFE.has(method);

export const stateOf = (key: ObjectKey): string => key.entries.get<string>(ENTRY) ?? "";

/** Takes the new state out of a response. Undefined: it leaves the state as it is. */
export function takeState(head: ResponseHead): string | undefined {
  const values = head.values(STATE_HEADER);
  const [state] = values;
  if (state === undefined) return undefined;
  head.remove(STATE_HEADER);
  if (values.length === 1 && state.length <= STATE_BYTES_MAX) return state;
  throw new HoldfastError(
    ErrorCode.LIMIT_EXCEEDED,
    `a response has more than one Holdfast-State, or one of more than ${STATE_BYTES_MAX} bytes`,
  );
}

export function putState(entries: Entries, state: string | undefined): void {
  if (state === "") entries.delete(ENTRY);
  else if (state !== undefined) entries.set(ENTRY, state);
}

/** The turns of changing requests, by key. They span a key's objects, since the app may outlast one with a request. */
export class StateTurns {
  readonly #queues = new KeyQueues();

  /** Resolves with the function that ends the turn. */
  take(name: string): Promise<() => void> {
    return new Promise((begin) => void this.#queues.run(name, () => new Promise<void>(begin)));
  }

  /** For a request that had no turn, such as a GET. It must not undo what another has committed since. */
  replace(key: ObjectKey, before: string, state: string): Promise<void> {
    return this.#queues.run(key.key, async () => {
      if (stateOf(key) !== before)
        throw new HoldfastError(
          ErrorCode.PRECONDITION_FAILED,
          "a safe request has changed a state that is outdated",
        );
      await key.update((entries) => putState(entries, state));
    });
  }
}
