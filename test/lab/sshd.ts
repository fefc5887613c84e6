/** Real logins between the hosts of a deployment, and hosts that lack what `holdfast deploy` installs. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { until } from "../until.js";
import { must } from "./bare-hosts.js";
import type { Deployment } from "./deployment.js";
import type { Host } from "./host.js";
import { WITHIN_MS } from "./processes.js";

export const SSH_PROGRAMS = { sshd: "openssh-server", ssh: "openssh-client", sudo: "sudo" };

/** With this port and this name of the key, a login works only by the operator's own configuration. */
const CLIENT = `mkdir -m 700 .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/lab
printf 'Port 2222\\nIdentityFile ~/.ssh/lab\\nStrictHostKeyChecking yes\\nBatchMode yes\\n' >.ssh/config`;
const SERVER = `mkdir -p /run/sshd; cat >/run/authorized_keys; ssh-keygen -q -t ed25519 -N '' -f /run/host_key
printf 'Port 2222\\nHostKey /run/host_key\\nAuthorizedKeysFile /run/authorized_keys\\nPasswordAuthentication no\\n' >/run/sshd_config
cat /run/host_key.pub`;

/** Starts `sshd` on a host, with keys of its own. From the first call on, the lab has no stand-in for `ssh`. */
export async function startSshd({ network, operator }: Deployment, host: Host): Promise<void> {
  if (!existsSync(operator.path("/root/.ssh"))) {
    for (const name of ["ssh", "scp"]) rmSync(join(network.directory, "prefix", "bin", name));
    await must(operator, CLIENT);
  }
  const hostKey = await must(host, SERVER, await must(operator, "cat .ssh/lab.pub"));
  await must(operator, "cat >>.ssh/known_hosts", `[${host.address}]:2222 ${hostKey}`);
  host.daemon("openssh", ["/usr/sbin/sshd", "-D", "-e", "-f", "/run/sshd_config"]);
  await until(
    `${host.name} takes ssh`,
    WITHIN_MS,
    () => must(operator, `ssh root@${host.address} echo up`),
    100,
  );
}

/** Nothing else on the machine depends on these. */
const REMOVED = "keepalived ceph-fuse";

/** Packs the machine's own programs again, without their scripts, since a lab reaches no mirror. */
const REPOSITORY = `mkdir "$repository"; cd "$repository"
for name in ${REMOVED}; do
  mkdir -p $name/DEBIAN
  dpkg-query --show --showformat='Package: $\{Package}\\nVersion: $\{Version}\\nArchitecture: $\{Architecture}\\nMaintainer: $\{Maintainer}\\nDescription: repacked\\n' $name >$name/DEBIAN/control
  cp --parents $(dpkg --listfiles $name | grep bin/) $name
  dpkg-deb -Znone --build $name
done
dpkg-scanpackages . >Packages`;

/** Takes Ceph's files, ceph-fuse and keepalived from a host. Its only source for apt has the two programs, and no list was read yet. */
export async function makeEmpty({ network, operator }: Deployment, host: Host): Promise<void> {
  const repository = join(network.directory, "repository");
  if (!existsSync(repository)) await must(operator, `repository=${repository}; ${REPOSITORY}`);
  await must(
    host,
    `[ "$(stat -f -c %T /etc/ceph /usr | xargs)" = "tmpfs overlayfs" ]
    rm -rf /etc/ceph/* /etc/apt/sources.list.d/*
    for name in ${REMOVED}; do rm -f /var/lib/dpkg/info/$name.{prerm,postrm}; done
    dpkg --purge --no-triggers ${REMOVED}
    echo 'deb [trusted=yes] file:${repository} ./' >/etc/apt/sources.list`,
  );
}
