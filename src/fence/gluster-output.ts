import { notUnderstood } from "./storage-fence.js";

/** What `volume info VOLUME` tells. */
export interface Volume {
  /** The bricks as HOST:PATH, in groups that hold the same files: replica or disperse sets. */
  readonly sets: readonly (readonly string[])[];
  /** Only those that were set. */
  readonly options: ReadonlyMap<string, string>;
}

export function volumeIn(output: string): Volume {
  const bricks = [...output.matchAll(/^Brick\d+: (.+?)(?: \(arbiter\))?[ \t]*$/gm)].map(
    ([, brick = ""]) => brick,
  );
  // "3" for a distributed volume, "2 x 3 = 6" and "1 x (2 + 1) = 3" for the others.
  const count = Number(/^Number of Bricks: (\d+)/m.exec(output)?.[1]);
  const size = bricks.length / count;
  if (!Number.isInteger(size) || size === 0) throw notUnderstood("gluster", output);
  const options = [...output.matchAll(/^([\w-]+\.[\w.-]+): (.*)$/gm)];
  return {
    sets: Array.from({ length: count }, (_, i) => bricks.slice(i * size, (i + 1) * size)),
    options: new Map(options.map(([, name = "", value = ""]) => [name, value.trim()])),
  };
}

/** How many bricks of a set may stay silent: fewer than a client needs to write. */
export function spare({ options }: Volume, set: readonly string[]): number {
  const minority = Math.ceil(set.length / 2) - 1;
  const quorum = options.get("cluster.quorum-type");
  if (quorum === "fixed") return Math.min(minority, Number(options.get("cluster.quorum-count") ?? 1) - 1);
  return quorum === "none" ? 0 : minority;
}

/** The clients' addresses by brick, in the output of `volume status VOLUME clients`. A brick whose host is silent is not in it. */
export function clientsIn(output: string): Map<string, Set<string>> {
  const bricks = new Map<string, Set<string>>();
  for (const part of output.split(/^Brick : /m).slice(1)) {
    const [, brick, count = "0"] =
      /^(.+?)[ \t]*\n(?:Clients connected : (\d+)|Brick is offline)/.exec(part) ?? [];
    const rows = [...part.matchAll(/^(\S+):\d+[ \t]+\d+[ \t]+\d+/gm)];
    // Rows that are not understood would pass for "the host is gone".
    if (brick === undefined || (rows.length === 0 && count !== "0")) continue;
    bricks.set(brick, new Set(rows.map(([, address = ""]) => address.replace(/^::ffff:(?=\d+\.)/, ""))));
  }
  if (bricks.size === 0) throw notUnderstood("gluster", output);
  return bricks;
}

/** The other hosts that glusterd takes for connected, in the output of `pool list`. */
export function connectedPeersIn(output: string): string[] {
  const rows = output.matchAll(/^[\da-f-]{36}[ \t]+(\S+)[ \t]+Connected\b/gm);
  return [...rows].map(([, host = ""]) => host).filter((host) => host !== "localhost");
}
