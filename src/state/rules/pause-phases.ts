/**
 * The least lead: the client's last response came when the new owner had applied the move already, so that it has not waited
 * for anything before. Zero: not known.
 */
export const NO_LEAD_US = 1;

/** One owner's measurement of one session's move, without holes and within bounds. */
export interface Pause {
  readonly reassignUs: number;
  readonly reclaimUs: number;
  readonly leadUs: number;
  readonly clientGapUs: number;
}

/** The parts of a pause in the order of time, and what none of the processes has measured. */
const PHASES = ["detectUs", "electUs", "fenceUs", "reassignUs", "reclaimUs", "betweenUs"] as const;
export type Phases = Record<(typeof PHASES)[number], number>;

/** How long the client has waited, by its own clock or by what its new owner knows; zero: not known. */
export function waitedUs({ clientGapUs, leadUs, reclaimUs }: Pause): number {
  return clientGapUs || (leadUs === 0 ? 0 : leadUs + reclaimUs);
}

/**
 * The phases that a client has waited for, which are the last ones: what came before its last response was no pause. What it
 * has waited beyond them lies between processes, and none of them has measured it.
 */
export function waitedFor(measured: Phases, us: number): Phases {
  const phases = { ...measured, betweenUs: 0 };
  if (us === 0) return phases;
  let respondedUs = together(phases) - us;
  phases.betweenUs = Math.max(0, -respondedUs);
  for (const phase of ["detectUs", "electUs", "fenceUs", "reassignUs"] as const) {
    const cutUs = Math.min(Math.max(0, respondedUs), phases[phase]);
    phases[phase] -= cutUs;
    respondedUs -= cutUs;
  }
  return phases;
}

/** The phases of a record; what is not there is zero. */
export function phasesOf(from: { readonly [K in keyof Phases]?: number | null }): Phases {
  return Object.fromEntries(PHASES.map((phase) => [phase, from[phase] ?? 0])) as Phases;
}

/** The whole pause. */
export function together(phases: { readonly [K in keyof Phases]?: number | null }): number {
  return PHASES.reduce((sum, phase) => sum + (phases[phase] ?? 0), 0);
}
