/** What fits into one run of a release, and how long its soak takes. */
import type { Job } from "../runner/plan.js";
import { queueSeconds } from "../runner/queue.js";
import type { Progress } from "./progress.js";

/** What a job or step that was never timed is taken to need. Once it has started, it runs to its end all the same. */
export const UNTIMED_SECONDS = 600;
const SOAK_HOURS_MAX = 5;
const LONGEST_NAMED = 5;

/** A job's name in the progress. A slow file and a soak file can give their jobs the same `name`. */
export const stepOf = (job: Job) => `job ${job.files[0] ?? job.name}`;

/** Whether something that begins now would end by the deadline, which is in milliseconds since 1970. */
export function fits(seconds: number | undefined, deadline: number): boolean {
  return Date.now() + (seconds ?? UNTIMED_SECONDS) * 1000 <= deadline;
}

export const minutesOf = (seconds: number) => `${Math.ceil(seconds / 60)} min`;

/** How long those of the jobs take that were timed. */
const timedSeconds = (jobs: readonly Job[], durations: ReadonlyMap<string, number>) =>
  queueSeconds(jobs, (job) => durations.get(stepOf(job)) ?? 0);

export function jobsLeft(soak: readonly Job[], progress: Progress): Job[] {
  const attempts = progress.attempts();
  return soak.filter((job) => !attempts[stepOf(job)]?.passed);
}

/** Says how much of the soak is left. */
export function soakLeft(soak: readonly Job[], progress: Progress): string {
  const durations = progress.durations();
  const left = jobsLeft(soak, progress);
  const timed = left.flatMap((job) => durations.get(stepOf(job)) ?? []);
  const parts = [`Left of the soak: ${left.length} of ${soak.length} jobs.`];
  if (timed.length > 0) {
    const [all, longest] = [timedSeconds(left, durations), Math.max(...timed)];
    parts.push(
      `Timed before: ${timed.length}, about ${minutesOf(all)} in all; the longest takes ${minutesOf(longest)}.`,
    );
  }
  if (timed.length < left.length)
    parts.push(
      `Never timed: ${left.length - timed.length}; each starts while ${minutesOf(UNTIMED_SECONDS)} remain.`,
    );
  return parts.join(" ");
}

/** Null unless the jobs that were timed make the whole soak too long. */
export function objection(soak: readonly Job[], progress: Progress): string | null {
  const durations = progress.durations();
  const seconds = timedSeconds(soak, durations);
  if (seconds <= SOAK_HOURS_MAX * 3600) return null;
  const longest = soak
    .map((job) => ({ name: job.name, seconds: durations.get(stepOf(job)) ?? 0 }))
    .filter((job) => job.seconds > 0)
    .sort((a, b) => b.seconds - a.seconds)
    .slice(0, LONGEST_NAMED)
    .map((job) => `${job.name} (${minutesOf(job.seconds)})`);
  return `warning: the whole soak takes ${minutesOf(seconds)}, and its limit is ${SOAK_HOURS_MAX} hours. Next: shorten ${longest.join(", ")}`;
}
