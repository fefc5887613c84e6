import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../until.js";
import type { Host } from "./host.js";
import { CHECKOUT, type Network } from "./network.js";
import { outputOf, type Result, WITHIN_MS } from "./processes.js";

/** All that an installation may touch becomes the host's own, in memory. The last lines fail unless that has worked. */
const PRIVATE = `cp -a /etc /run/etc
mount --bind /run/etc /etc
mkdir /run/glusterd-files
cp -a /var/lib/glusterd/{hooks,groups} /run/glusterd-files 2>/dev/null || true
for directory in /usr /var/lib/dpkg; do
  layer=/run/layers$directory
  mkdir -p $layer/{upper,work,merged}
  mount -t overlay -o lowerdir=$directory,upperdir=$layer/upper,workdir=$layer/work overlay $layer/merged
done
for directory in /root /srv /var/lib /var/log /var/cache; do mount -t tmpfs -o mode=755 tmpfs $directory; done
mkdir -p /var/lib/dpkg /var/{lib/apt/lists,cache/apt/archives}/partial /var/log/apt
mount --bind /run/layers/var/lib/dpkg/merged /var/lib/dpkg
mount --rbind /usr/local /run/layers/usr/merged/local
mount --rbind /run/layers/usr/merged /usr
mv /run/glusterd-files /var/lib/glusterd
mkdir /var/log/glusterfs
mkdir -p /run/systemd/system
mount --bind /usr/local/bin/systemctl /usr/bin/systemctl
[ "$(stat -f -c %T /etc /var/lib | sort -u)" = tmpfs ]
cmp /usr/local/bin/systemctl /usr/bin/systemctl
[ "$(stat -f -c %T /usr /var/lib/dpkg /var/cache | xargs)" = "overlayfs overlayfs tmpfs" ]`;

const ENVIRONMENT = ["HOME=/root", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"];
const SHELL_WITHIN_MS = 5 * WITHIN_MS;

/**
 * Hosts on which a test may install: each has its own /etc, users, /usr, packages, /var and /srv. They share /usr/local, with Node.js and
 * stand-ins for systemctl, ssh and scp.
 */
export class BareHosts {
  /** `prefix` becomes /usr/local. Call it before any host boots. */
  constructor(
    private readonly network: Network,
    prefix: string,
  ) {
    const programs = {
      node: "",
      systemctl: readFileSync(join(CHECKOUT, "test", "lab", "systemctl.sh"), "utf8"),
      ssh: `#!/bin/sh
while [ "\${1#-}" != "$1" ]; do shift; done
pid=$(cat "${network.directory}/sshd-\${1#root@}") && shift && exec nsenter --target="$pid" --net --mount --uts sh -c "cd && $*"`,
      scp: `#!/bin/sh
tar -C "$(dirname "$2")" -c "$(basename "$2")" | ssh "\${3%:}" tar -x`,
    };
    mkdirSync(join(prefix, "bin"), { recursive: true });
    for (const [name, text] of Object.entries(programs))
      writeFileSync(join(prefix, "bin", name), text, { mode: 0o755 });
    network.binds.push([prefix, "/usr/local"], [network.node, "/usr/local/bin/node"]);
  }

  async add(name: string, address: string): Promise<Host> {
    const host = await this.network.add(name, address);
    await host.must(["bash", "--norc", "-euc", PRIVATE]);
    const pidFile = join(this.network.directory, `sshd-${address}`);
    host.daemon("sshd", ["sh", "-c", `echo $$ >${pidFile}; exec sleep infinity`]);
    await until(`${name} takes ssh`, WITHIN_MS, () => readFileSync(pidFile, "utf8"));
    return host;
  }
}

/** Runs commands as root does in a new shell, up to the first that fails. */
export function shell(host: Host, commands: string, input = ""): Promise<Result> {
  const command = ["env", "-i", ...ENVIRONMENT, "bash", "--norc", "-euo", "pipefail", "-c", commands];
  return host.run(command, { cwd: "/root", input, timeoutMs: SHELL_WITHIN_MS });
}

/** The same, for commands that must succeed; returns their standard output. */
export async function must(host: Host, commands: string, input = ""): Promise<string> {
  return outputOf([commands], await shell(host, commands, input));
}
