/** A confirmation is for exactly what its dialog showed. Every action that asks first goes through here. */
import { hash } from "node:crypto";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { Consequences } from "./picture.js";

/** What an action would do now. `state` identifies what it acts on, such as a file's version or a lock's holder and waiter. */
export type Draft<Shown extends Consequences = Consequences> = Omit<Shown, "hash"> & {
  readonly state: string;
};

/** The action was not done. The page shows these consequences, and asks again. */
export class Unconfirmed extends HoldfastError {
  constructor(readonly present: Consequences) {
    super(ErrorCode.PRECONDITION_FAILED, "what this would do has not been confirmed", {
      next: "reload the page",
    });
  }
}

/** The draft as a dialog gets it. Its hash is empty if there is nothing to confirm. */
export function shown<Drafted extends Draft>({ state, ...rest }: Drafted) {
  const harms = rest.harms ?? [];
  const isPlain = state === "" && harms.length === 0;
  return { ...rest, hash: isPlain ? "" : hash("sha256", JSON.stringify([state, harms]), "base64url") };
}

/** Throws `Unconfirmed` unless the action does now what the dialog with this hash showed. */
export function requireConfirmed(confirmed: string, draft: Draft): void {
  const present = shown(draft);
  if (present.hash !== "" && present.hash !== confirmed) throw new Unconfirmed(present);
}
