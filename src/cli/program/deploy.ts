import type { Command } from "commander";
import { parseDuration, usageError } from "../context.js";
import type { AddHostOptions } from "../deploy/add-host.js";
import type { InitOptions } from "../deploy/init.js";
import type { InstallOptions } from "../deploy/install.js";
import type { DeployOptions } from "../deploy/rollout/deploy.js";
import type { ServeOptions } from "../deploy/serve.js";
import type { UpgradeOptions } from "../deploy/upgrade.js";
import { requireNodeParts } from "../node-parts.js";
import { action, collect, count } from "./action.js";
import { addCommand } from "./help.js";

const UNINSTALL = `The data directory, the shares, the audit log and the service user stay, and the
node stays a member: holdfast install brings it back. A file that may have been
edited by hand is moved to /etc/holdfast.saved-N.`;

const DEPLOY = `It logs in with the system's ssh, shows its plan, and asks. It installs this
program's package, the programs that a host needs, the mount and the bundle.
A running cluster changes one host at a time, and only while the others are
healthy. After any trouble, run it again: it skips what is done.`;

const IGNORE_MEMBER = "go on although cluster.yaml lacks this member; repeat for each";
const REPLACE_CA = "replace another CA, which shuts out every certificate that it has issued";

/** `serve`, `init`, `deploy`, `install`, `uninstall`, `add-host`, `upgrade`. */
export function addDeploy(program: Command): void {
  addCommand(program, "serve <directory>", {
    group: "Try",
    does: "Serve a directory to the network from one node, with TLS and a first user",
    examples: ["holdfast serve ./photos", "holdfast serve pictures=/srv/photos --address 10.77.0.1"],
    notes:
      "As root it uses port 445 for SMB, 443 for WebDAV and 2049 for NFS.\nholdfast add-host grows it into a cluster.",
  })
    .option("--address <ip>", "address to listen on (default: all, or that of the last start)")
    .option(
      "--base-port <port>",
      "gRPC port; HTTP, SMB, WebDAV, the console and NFS use the ports 100 to 500 above",
    )
    .option("--data <directory>", "for state and certificates (default: ~/.local/state/holdfast/NAME)")
    .option("--modes", "enforce each file's owner, group and mode")
    .option(
      "--nfs <export>",
      "export it over NFS: '192.0.2.0/24(rw)' with --modes, or 192.0.2.0/24=user:admin; repeat for each",
      collect,
    )
    .option("--adopt", "take over a directory from a cluster that is stopped for good")
    .action(
      action<[string, Omit<ServeOptions, "basePort"> & { basePort?: string }]>(
        async (context, word, flags) => {
          requireNodeParts();
          const { basePort, ...rest } = flags;
          const ports = basePort === undefined ? {} : { basePort: count(basePort, "--base-port", 7401) };
          return (await import("../deploy/serve.js")).serve(context, word, { ...rest, ...ports });
        },
      ),
    );
  addCommand(program, "init", {
    group: "Maintain",
    does: "Write a bundle for each host of a new cluster: configuration, certificates, units",
    examples: [
      "holdfast init --host n1=10.77.0.1 --host n2=10.77.0.2 --host n3=10.77.0.3 --storage ceph --share demo --vip 10.77.0.10",
      "holdfast init --host n1=10.77.0.1 --host n2=10.77.0.2 --host n3=10.77.0.3",
      "holdfast init --refresh",
    ],
  })
    .option("--host <host>", "NAME=IP, NAME=HOSTNAME or HOSTNAME; repeat for each", collect)
    .option(
      "--storage <kind>",
      "ceph, gluster, nfs, other, or for one host local (default: none, for coordinators alone)",
    )
    .option("--mount <directory>", "where every host mounts the storage", "/srv/holdfast")
    .option(
      "--share <name[=path]>",
      "a share, by default the directory of its name below the mount; repeat for each",
      collect,
    )
    .option("--modes", "enforce each file's owner, group and mode")
    .option(
      "--nfs <export>",
      "export the shares over NFS: '192.0.2.0/24(rw)' with --modes, or 192.0.2.0/24=user:anna; repeat for each",
      collect,
    )
    .option(
      "--vip <ip[/prefix]>",
      "virtual IP for clients, run by keepalived; or a DNS name for it; repeat for each",
      collect,
    )
    .option(
      "--dns-name <name>",
      "a name by which clients reach the cluster, for the certificates; repeat for each",
      collect,
    )
    .option(
      "--client-address <name=ip>",
      "a host's address in a separate network for clients; repeat for each",
      collect,
    )
    .option("--vrrp-id <id>", "VRRP router id, 1 to 255 (default: the last byte of the virtual IP)")
    .option("--name <name>", "name of the cluster", "holdfast")
    .option("--uid <uid>", "uid of the service user, which owns new files", "10077")
    .option("--gluster-volume <name>", "the volume, for the fence of --storage gluster")
    .option("--mark-down", "for Ceph on these hosts: the fence marks a dead host's OSDs and MDS down")
    .option("--fence-command <command>", "fence with this program, quoted as in a shell; {node} is replaced")
    .option("--dir <directory>", "where to write", "holdfast-cluster")
    .option("--refresh", "write the bundles again from cluster.yaml, with renewed certificates")
    .action(
      action<[Omit<InitOptions, "uid" | "vrrpId"> & { uid: string; vrrpId?: string }]>(
        async (context, { vrrpId, ...flags }) => {
          requireNodeParts();
          return (await import("../deploy/init.js")).init(context, {
            ...flags,
            ...(vrrpId !== undefined && { vrrpId: count(vrrpId, "--vrrp-id", 74) }),
            uid: count(flags.uid, "--uid", 10_077),
          });
        },
      ),
    );
  addCommand(program, "deploy", {
    group: "Maintain",
    does: "Install, change or upgrade the hosts over SSH, until they are as cluster.yaml says",
    examples: [
      "holdfast deploy",
      "holdfast deploy --dry-run",
      "holdfast deploy --ceph-admin root@mon1 --yes",
    ],
    notes: DEPLOY,
  })
    .option("--dry-run", "only show the plan")
    .option("--yes", "do not ask")
    .option("--dir <directory>", "what init wrote (default: that of the context file)")
    .option("--host <name>", "change only this host; repeat for each", collect)
    .option("--package <file>", "the Debian package of this program (default: the one in this directory)")
    .option("--ssh-user <name>", "log in as this user; any but root needs sudo without a password", "root")
    .option("--ceph-admin <login>", "the machine with Ceph's admin key (default: a host, or this machine)")
    .option("--ceph-fs <name>", "the file system to mount, if Ceph has several")
    .option("--user <name>", "the service user (default: the one that a host has, or holdfast)")
    .option("--overwrite", "also replace files that were edited on a host, keeping each as FILE.old")
    .option("--tune-storage", "also set the Ceph or GlusterFS options for storage on the cluster's own hosts")
    .option("--wait <duration>", "how long a host may take to be healthy", "5m")
    .option(
      "--force",
      "go on after 30 s although the cluster is not healthy; never at the cost of its quorum",
    )
    .option("--ignore-member <name>", IGNORE_MEMBER, collect)
    .option("--new-cluster", "start an empty cluster, since no host has the data of this directory's")
    .option("--adopt", "tie this directory to the hosts' cluster, which is not the one that it remembers")
    .option("--replace-ca", REPLACE_CA)
    .action(
      action<[Omit<DeployOptions, "waitMs"> & { wait: string }]>(async (context, flags) => {
        requireNodeParts();
        const waitMs = parseDuration(flags.wait, "--wait");
        return (await import("../deploy/rollout/deploy.js")).deploy(context, { ...flags, waitMs });
      }),
    );
  addCommand(program, "install [bundle]", {
    group: "Maintain",
    does: "Install a bundle on this host, and start its node, watchdog and keepalived",
    examples: ["holdfast install n1 --dry-run", "holdfast install n1"],
  })
    .option("--dry-run", "only show the changes; as a document with -o json")
    .option("--overwrite", "also replace files that were edited by hand, keeping each as FILE.old")
    .option("--tune-storage", "also set the Ceph or GlusterFS options for storage on the cluster's own hosts")
    .option("--replace-ca", REPLACE_CA)
    .option("--remount-unit", "without a bundle: only install the unit that mounts the storage again")
    .option("--user <name>", "the service user; created if it does not exist", "holdfast")
    .action(
      action<[string | undefined, InstallOptions]>(async (context, bundle, flags) => {
        if ((bundle === undefined) !== Boolean(flags.remountUnit))
          throw usageError("install takes either a bundle or --remount-unit", "holdfast install n1");
        requireNodeParts();
        if (bundle === undefined)
          return (await import("../deploy/remount-unit.js")).installRemountUnit(context, flags);
        return (await import("../deploy/install.js")).install(context, bundle, flags);
      }),
    );
  addCommand(program, "uninstall", {
    group: "Maintain",
    does: "Stop this host's node and remove what install wrote; all data stays",
    examples: ["holdfast uninstall --dry-run", "holdfast uninstall"],
    notes: UNINSTALL,
  })
    .option("--dry-run", "only show the changes")
    .action(
      action<[{ dryRun?: boolean }]>(async (context, { dryRun = false }) => {
        requireNodeParts();
        return (await import("../deploy/uninstall.js")).uninstall(context, dryRun);
      }),
    );
  addCommand(program, "add-host <host>", {
    group: "Maintain",
    does: "Add a host to the cluster, or replace one, and write its bundle",
    examples: [
      "holdfast add-host n4=10.77.0.4",
      "holdfast add-host n4.example.org",
      "holdfast add-host n3=10.77.0.3 --replace n3",
    ],
  })
    .option("--client-address <ip>", "its address in a separate network for clients")
    .option("--replace <name>", "first remove this member, which must be stopped")
    .option("--ignore-member <name>", IGNORE_MEMBER, collect)
    .option("--dir <directory>", "what init or serve wrote (default: that of the context file)")
    .action(
      action<[string, AddHostOptions]>(async (context, host, flags) => {
        requireNodeParts();
        return (await import("../deploy/add-host.js")).addHost(context, host, flags);
      }),
    );
  addCommand(program, "upgrade", {
    group: "Maintain",
    does: "Upgrade the cluster to this program's version, host by host; stops at any trouble",
    examples: ["holdfast upgrade", "holdfast upgrade --run 'ssh root@{address} ./upgrade-holdfast'"],
    globals: "cluster",
  })
    .option("--run <command>", "shell command that upgrades one host; {node} and {address} are replaced")
    .option("--to <build>", "the target, as VERSION in status -o wide (default: this program's)")
    .option("--wait <duration>", "how long to wait for each host", "15m")
    .option("--yes", "do not ask")
    .action(
      action<[Omit<UpgradeOptions, "waitMs"> & { wait: string }]>(async (context, flags) =>
        (await import("../deploy/upgrade.js")).upgrade(context, {
          ...flags,
          waitMs: parseDuration(flags.wait, "--wait"),
        }),
      ),
    );
}
