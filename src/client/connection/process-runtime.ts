import type { Runtime } from "../../runtime/api.js";
import { realClock } from "../../runtime/clock.js";
import { liveScheduler } from "../../runtime/live-scheduler.js";
import { nullLog, nullMeter } from "../../runtime/null.js";
import { realRandom } from "../../runtime/random.js";

/** Clock, timers and randomness of this process; timers keep it alive while calls wait. */
export function processRuntime(): Runtime {
  return {
    clock: realClock,
    random: realRandom,
    scheduler: liveScheduler,
    log: nullLog,
    meter: nullMeter,
  };
}
