/** Where the time of a run went. .ci/run repeats these lines for both of its tiers. */
export interface Timed {
  readonly name: string;
  readonly ms: number;
}

const LONGEST_JOBS = 10;

export function timeLines(tier: string, stages: readonly Timed[], jobs: readonly Timed[]): string[] {
  const line = (kind: string, { name, ms }: Timed) =>
    `${kind.padEnd(5)} ${(ms / 1000).toFixed(0).padStart(5)} s  ${tier}: ${name}`;
  const longest = [...jobs].sort((a, b) => b.ms - a.ms).slice(0, LONGEST_JOBS);
  return [...stages.map((each) => line("STAGE", each)), ...longest.map((each) => line("JOB", each))];
}
