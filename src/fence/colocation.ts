import { lookup } from "node:dns/promises";

/** Storage whose servers run on the cluster's own hosts. Each text is one line for an operator. */
export interface Layout {
  /** How long clients wait when a host dies. */
  readonly pause: string;
  /** What lengthens that pause, each with its remedy. */
  readonly warnings: readonly string[];
}

/** The lines for `check host` and `status`. A layout that cannot be read is a warning, since the fence works without it. */
export async function layoutLines(
  reading: Promise<Layout | null>,
): Promise<{ notes: string[]; warnings: readonly string[] }> {
  try {
    const layout = await reading;
    if (layout === null) return { notes: [], warnings: [] };
    const { pause, warnings } = layout;
    return { notes: [warnings.length === 0 ? pause : `${pause}, or longer: see the warnings`], warnings };
  } catch (error) {
    return {
      notes: [],
      warnings: [`the pause after a host's death is unknown: ${(error as Error).message}`],
    };
  }
}

/** The names and values of the `wanted` timeouts that are unset, off or longer in `values`. */
export function unmet(
  wanted: Readonly<Record<string, number>>,
  values: ReadonlyMap<string, unknown>,
): [name: string, value: string][] {
  return Object.entries(wanted).flatMap(([name, most]) => {
    const value = Number(values.get(name));
    return value > 0 && value <= most ? [] : [[name, String(most)]];
  });
}

/** Those of a storage's `servers` that are among the cluster's `hosts`. Both are addresses or names. */
export async function colocated(servers: readonly string[], hosts: readonly string[]): Promise<string[]> {
  const ofHosts = new Set((await Promise.all(hosts.map(addressesOf))).flat());
  const found: string[] = [];
  for (const server of new Set(servers))
    if ((await addressesOf(server)).some((address) => ofHosts.has(address))) found.push(server);
  return found;
}

function addressesOf(host: string): Promise<string[]> {
  return lookup(host, { all: true }).then(
    (all) => all.map(({ address }) => address),
    () => [host],
  );
}
