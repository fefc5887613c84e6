import type { Replica } from "../replica/api.js";
import type { Scheduler } from "../runtime/api.js";
import { every } from "../runtime/wait.js";

const LOOK_MS = 1_000;
/** Initial members that are started together are through with each other by then. */
const BOOTSTRAP_GRACE_MS = 3_000;

/** Tells why a node takes no part yet once that has lasted a while, and again whenever it changes. Answers what ends it. */
export function tellWaiting(
  replica: Pick<Replica, "status">,
  scheduler: Scheduler,
  tell: (text: string) => void,
): () => void {
  let told = "";
  let seen = "";
  let sinceMs = 0;
  return every(scheduler, LOOK_MS, () => {
    const text = replica.status().waitsFor;
    sinceMs = text === seen ? sinceMs + LOOK_MS : 0;
    seen = text;
    if (text === "") told = "";
    else if (text !== told && sinceMs >= BOOTSTRAP_GRACE_MS) {
      told = text;
      tell(text);
    }
  });
}
