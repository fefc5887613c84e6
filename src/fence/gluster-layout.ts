/** What a host's death costs where a volume's bricks are on the cluster's hosts. */
import { colocated, type Layout, unmet } from "./colocation.js";
import { spare, type Volume } from "./gluster-output.js";

/** In seconds. A brick's kernel responds to TCP's probes, so a busy brick is not dropped, as it is by a short ping timeout. */
const CLIENT_TIMEOUTS = {
  "client.tcp-user-timeout": 3,
  "client.keepalive-time": 1,
  "client.keepalive-interval": 1,
} as const;

const hostOf = (brick: string) => brick.slice(0, brick.indexOf(":/"));

/** The arguments of `gluster` that set what is missing of CLIENT_TIMEOUTS. */
export function volumeCommands(name: string, { options }: Volume): string[][] {
  const settings = unmet(CLIENT_TIMEOUTS, options);
  return settings.length === 0 ? [] : [["volume", "set", name, ...settings.flat()]];
}

/** Null if the bricks are elsewhere. */
export async function glusterLayout(
  name: string,
  volume: Volume,
  hosts: readonly string[],
): Promise<Layout | null> {
  const shared = await colocated(volume.sets.flat().map(hostOf), hosts);
  if (shared.length === 0) return null;
  const commands = volumeCommands(name, volume);
  const warnings = commands.map(
    (words) =>
      `mounts wait for a dead brick for network.ping-timeout. For a pause of seconds, run this, and then mount again on each host: gluster ${words.join(" ")}`,
  );
  const isNeeded = (host: string) =>
    volume.sets.some((set) => set.filter((brick) => hostOf(brick) === host).length > spare(volume, set));
  const needed = shared.filter(isNeeded);
  const quorum = volume.options.get("cluster.quorum-type") ?? "auto";
  if (quorum !== "auto")
    warnings.push(
      `with cluster.quorum-type ${quorum}, the fence or the writes may need a dead host's brick. Run: gluster volume set ${name} cluster.quorum-type auto`,
    );
  else if (needed.length > 0)
    warnings.push(
      `the volume cannot spare the bricks of ${needed.join(" or ")}, so nothing is taken over until that host is back. Use replica 3 on three hosts`,
    );
  const time = commands.length === 0 ? "about 6 s" : "about 60 s";
  return { pause: `bricks are on the cluster's hosts. When one dies, all clients wait ${time}`, warnings };
}

/** For the output of `volume heal NAME statistics heal-count`. */
export function healWarning(name: string, output: string): string[] {
  if (!/^Number of entries: [1-9]/m.test(output)) return [];
  return [
    `files wait for a heal, and can become unavailable if another host dies first. See: gluster volume heal ${name} info`,
  ];
}
