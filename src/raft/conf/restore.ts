import { broken } from "../invariant.js";
import { Tracker } from "../progress/tracker.js";
import type { ConfState, Index } from "../types.js";
import { configError, newProgress, type ProgressSettings } from "./changer.js";
import { allVoters, type Config, fromConfState } from "./config.js";

/** The configuration and fresh progress for a stored state. A state that no sequence of changes can reach is rejected. */
export function restoreConfig(
  state: ConfState,
  lastIndex: Index,
  settings: ProgressSettings,
): { readonly config: Config; readonly tracker: Tracker } {
  const config = fromConfState(state);
  const tracker = new Tracker();
  for (const id of allVoters(config)) tracker.set(id, newProgress(false, lastIndex, settings));
  for (const id of config.learners)
    if (tracker.get(id) === undefined) tracker.set(id, newProgress(true, lastIndex, settings));
  const error = configError(config, tracker);
  if (error !== null) broken("stored configuration is possible", error, JSON.stringify(state));
  return { config, tracker };
}
