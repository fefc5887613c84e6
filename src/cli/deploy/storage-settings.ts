/** The settings that shorten the storage's recovery from a dead host. They affect all its users, so `install` sets them only on request. */
import type { CephSettings } from "../../fence/ceph-cli.js";
import { MONITOR_SETTINGS, monitorCommands } from "../../fence/ceph-layout.js";
import { glusterLayout, volumeCommands } from "../../fence/gluster-layout.js";
import { volumeIn } from "../../fence/gluster-output.js";
import { usesLocalGlusterd } from "../../fence/gluster.js";
import type { NodeConfig } from "../../node/config.js";
import { hostsOf } from "../../node/configured-fence.js";
import { usageError } from "../usage-error.js";
import { adminCeph, askCeph } from "./ceph-setup.js";
import type { Change } from "./changes.js";
import { run } from "./this-host.js";

const MOUNT_AGAIN =
  "note: a mount keeps the timeouts that it began with. Once they are set, mount the volume again on each host, one at a time";

/** With `isRequested`, the changes that set what is missing. Without, a note with their commands. */
export async function storageSettings(
  config: NodeConfig,
  bundle: string,
  isRequested: boolean,
): Promise<{ changes: Change[]; notes: string[] }> {
  const changes = await missingSettings(config, bundle, isRequested);
  if (changes.length === 0) return { changes, notes: [] };
  const notes = config.fence.gluster === undefined ? [] : [MOUNT_AGAIN];
  if (isRequested) return { changes, notes };
  const lines = [
    "note: these settings shorten the pause after a host's death, and apply to all users of the storage. Add --tune-storage, or run:",
    ...changes.map(({ text }) => text),
  ];
  return { changes: [], notes: [lines.join("\n  "), ...notes] };
}

async function missingSettings(config: NodeConfig, bundle: string, isRequested: boolean): Promise<Change[]> {
  const { ceph, gluster } = config.fence;
  if (ceph !== undefined) return isRequested || ceph.markDown ? cephSettings(ceph, bundle) : [];
  if (gluster !== undefined && usesLocalGlusterd(gluster)) {
    const program = [...gluster.command, "--mode=script"];
    const volume = volumeIn(run([...program, "volume", "info", gluster.volume]));
    const hosts = hostsOf(config).concat(gluster.address ?? []);
    if (!isRequested && (await glusterLayout(gluster.volume, volume, hosts)) === null) return [];
    return volumeCommands(gluster.volume, volume).map((words) => command(program, words));
  }
  if (!isRequested) return [];
  throw usageError(
    "--tune-storage needs fence.ceph, or fence.gluster with this host's glusterd",
    "leave the flag out",
  );
}

function cephSettings(ceph: CephSettings, bundle: string): Change[] {
  const values = Object.keys(MONITOR_SETTINGS).map(
    (name) => [name, askCeph(ceph, bundle, "config", "get", "mon", name)] as const,
  );
  return monitorCommands(new Map(values)).map((words) => command(adminCeph(ceph), words));
}

function command(program: readonly string[], words: readonly string[]): Change {
  return { text: [program[0], ...words].join(" "), apply: () => void run([...program, ...words]) };
}
