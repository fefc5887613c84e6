import { statSync } from "node:fs";
import type { NodeConfig } from "../../node/config.js";
import { mountOf } from "../../node/configured-fence.js";
import { usesLocalGlusterd } from "../../fence/gluster.js";
import { GLUSTERD_SOCKET } from "../../fence/glusterd.js";
import { glusterCaches } from "../../node/preflight/gluster-caches.js";
import { cephKey } from "./ceph-setup.js";
import { type Account, type Change, file, systemctl } from "./changes.js";
import { GLUSTERD_DROP_IN } from "./installed-files.js";
import type { Site } from "./plan.js";
import { attempt, run, unfit } from "./this-host.js";

interface Bundle {
  readonly path: string;
  readonly config: NodeConfig;
  readonly site: Site;
}

/** What lets the node's user run its built-in fence. Throws if the storage is not ready for that. */
export async function fenceSetup(bundle: Bundle, account: Account): Promise<Change[]> {
  const { ceph } = bundle.config.fence;
  return ceph === undefined ? glusterdAccess(bundle, account) : cephKey(ceph, bundle.path, account);
}

/** The commands that open glusterd's socket to a group, and the drop-in that runs them at each start. */
export function glusterdDropIn(gid: number): { commands: string[][]; content: string } {
  const commands = [
    ["/bin/chgrp", String(gid), GLUSTERD_SOCKET],
    ["/bin/chmod", "g+w", GLUSTERD_SOCKET],
  ];
  const lines = commands.map((command) => `ExecStartPost=${command.join(" ")}\n`);
  return { commands, content: `# Written by holdfast install.\n[Service]\n${lines.join("")}` };
}

/** glusterd is not restarted: that would restart the host's bricks too. */
async function glusterdAccess({ config, site }: Bundle, { name, gid }: Account): Promise<Change[]> {
  const { gluster } = config.fence;
  if (gluster === undefined || !usesLocalGlusterd(gluster)) return [];
  const { ok, why } = attempt([...gluster.command, "--mode=script", "volume", "info", gluster.volume]);
  if (!ok)
    throw unfit(
      `the fence needs glusterd on this host, as a peer of the pool that has volume ${gluster.volume} (${why})`,
      "follow docs/operating/glusterfs.md",
    );
  const isShared =
    config.cluster.members.length > 1 && config.shares.some((share) => !share.acceptIncoherent);
  const caches = isShared ? await glusterCaches(await mountOf(site.mount)) : "";
  if (caches !== "") throw unfit(caches, "follow docs/operating/glusterfs.md");
  const { commands, content } = glusterdDropIn(gid);
  const dropIn = file({ path: GLUSTERD_DROP_IN, content, mode: 0o644 });
  const socket = statSync(GLUSTERD_SOCKET, { throwIfNoEntry: false });
  const isOpen = socket?.gid === gid && (socket.mode & 0o020) !== 0;
  const open = { text: `let ${name} use ${GLUSTERD_SOCKET}`, apply: () => commands.forEach(run) };
  return [...dropIn, ...(dropIn.length > 0 ? [systemctl("daemon-reload")] : []), ...(isOpen ? [] : [open])];
}
