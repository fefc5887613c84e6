/** What fits into one call of a release, and how long its jobs take. */
import type { Job } from "../runner/plan.js";
import { queueSeconds } from "../runner/queue.js";
import { COMMITTED_DURATIONS, keyOf, readDurations } from "../runner/times.js";
import type { Progress } from "./progress.js";

/** What a job or step that was never timed is taken to need. Once it has started, it runs to its end all the same. */
export const UNTIMED_SECONDS = 600;
export const CALL_MINUTES = 150;

/** A job's name in the progress. A slow file and a soak file can give their jobs the same `name`. */
export const stepOf = (job: Job) => `${job.tier === "soak" ? "job" : "part"} ${job.files[0] ?? job.name}`;

/** The seconds of a job in the newest release that has run it, or else in CI. */
export function timesOf(progress: Progress): (job: Job) => number | undefined {
  const [inReleases, inCi] = [progress.durations(), readDurations(COMMITTED_DURATIONS)];
  return (job) => inReleases.get(stepOf(job)) ?? inCi[keyOf(job)];
}

/** Whether something that begins now would end by the deadline, which is in milliseconds since 1970. */
export function fits(seconds: number | undefined, deadline: number): boolean {
  return Date.now() + (seconds ?? UNTIMED_SECONDS) * 1000 <= deadline;
}

export const minutesOf = (seconds: number) => `${Math.ceil(seconds / 60)} min`;

/** How long the jobs take, one tier after the other. */
export function secondsOf(jobs: readonly Job[], progress: Progress): number {
  const timeOf = timesOf(progress);
  const inTier = (tier: string) =>
    queueSeconds(
      jobs.filter((job) => job.tier === tier),
      (job) => timeOf(job) ?? UNTIMED_SECONDS,
    );
  return inTier("slow") + inTier("soak");
}

export function jobsLeft(jobs: readonly Job[], progress: Progress): Job[] {
  const attempts = progress.attempts();
  return jobs.filter((job) => !attempts[stepOf(job)]?.passed);
}
