import assert from "node:assert/strict";
import { chmodSync, mkdtempSync } from "node:fs";
import { BareHosts, must, shell } from "../lab/bare-hosts.js";
import type { Host } from "../lab/host.js";
import { hasVirtualIp } from "../lab/keepalived.js";
import { missingPrograms, VIRTUAL_IP_PROGRAMS } from "../lab/needs.js";
import { Network } from "../lab/network.js";
import { WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";

const HOLDFAST = "node /srv/program/bin/holdfast.js";
const INSTALL = `${HOLDFAST} install holdfast-cluster/n1`;

/**
 * The storage is a FUSE mount that only the service user may use, which is stricter than root_squash. That user reaches the share
 * `team` only through a supplementary group. The firewall drops all that comes from outside.
 */
const HOST = `mkdir -p /srv/program /srv/holdfast /srv/export/team
  groupadd office; groupadd -g 10077 holdfast; useradd --system -u 10077 -g holdfast -G office holdfast
  chgrp office /srv/export/team; chmod 2770 /srv/export/team
  setpriv --reuid holdfast --regid holdfast --init-groups --inh-caps +sys_admin,+dac_override --ambient-caps +sys_admin,+dac_override \\
    bindfs --no-allow-other -o attr_timeout=0,entry_timeout=0 /srv/export /srv/holdfast >/dev/null
  nft 'add table inet wall; add chain inet wall input { type filter hook input priority 0; }
    add rule inet wall input iif lo accept; add rule inet wall input reject'
  echo '10.77.0.1 n1.office.test' >/etc/hosts.new; cat /etc/hosts >>/etc/hosts.new; mv /etc/hosts.new /etc/hosts`;

describe("holdfast install on a host that restricts root", function () {
  this.timeout(4 * WITHIN_MS);
  let network: Network | undefined;
  let host: Host;
  let client: Host;

  before(async function () {
    const why = missingPrograms({
      ...VIRTUAL_IP_PROGRAMS,
      systemctl: "systemd",
      bindfs: "bindfs",
      nft: "nftables",
    });
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    network = await Network.create();
    const prefix = mkdtempSync(`${network.directory}/prefix-`);
    chmodSync(prefix, 0o755);
    host = await new BareHosts(network, prefix).add("n1", "10.77.0.1");
    client = await network.add("client", "10.77.0.9");
    await must(
      host,
      `${HOST}
      mount --bind ${network.checkout} /srv/program; test ! -e /srv/holdfast/team
      ${HOLDFAST} init --host n1.office.test --storage other --share demo --share team --vip 10.77.0.10`,
    );
  });
  after(() => network?.close());

  it("changes nothing, and names root_squash, where no user may create a share", async () => {
    const { code, stdout, stderr } = await shell(host, INSTALL);
    assert.deepEqual([code, stdout], [5, ""], stderr);
    assert.match(stderr, /demo cannot be created .* root_squash.* install -d -o 10077 -g 10077 /);
  });

  it("creates and checks the shares as the service user with its groups, and prints what opens the firewall", async () => {
    const { code, stderr } = await shell(host, `chown holdfast /srv/export; ${INSTALL}`);
    assert.equal(code, 0, stderr);
    assert.equal(await must(host, "stat -c %U:%a /srv/export/demo"), "holdfast:755\n");
    await until("the host has the virtual IP", WITHIN_MS, () => hasVirtualIp(host));
    const curl = ["curl", "--silent", "--fail", "--noproxy", "*", "http://10.77.0.1:7501/readyz"];
    assert.equal((await client.run(curl)).code, 7);
    await must(host, stderr.match(/^ {2}nft .*/gm)?.join("\n") ?? "false");
    await until(
      "the node is ready, and can be reached",
      WITHIN_MS,
      async () => (await client.run(curl)).code === 0,
    );
  });

  it("replaces its own files unasked, brings those that settings names, and reloads keepalived", async () => {
    const keepalived = () => must(host, "cat /run/systemd/system/keepalived.pid");
    const before = await keepalived();
    const stdout = await must(
      host,
      `cd holdfast-cluster; echo '# hunter2' >users; echo '  users: users' >>cluster.yaml
      sed -i 's/^  id: 10$/  id: 11/' cluster.yaml; cd ..; ${HOLDFAST} init --refresh >/dev/null; ${INSTALL}`,
    );
    assert.match(stdout, /node.yaml changes .*\n +\d+ \+ users: users\n[^]*systemctl reload keepalived/);
    assert.equal(await must(host, "stat -c %U:%a /etc/holdfast/users"), "holdfast:600\n");
    await until("keepalived has reloaded", WITHIN_MS, async () =>
      (await must(host, "cat /var/log/keepalived.log")).includes("Reload complete"),
    );
    await until("the host has the virtual IP", WITHIN_MS, () => hasVirtualIp(host));
    assert.equal(await keepalived(), before);
  });

  it("shows what was edited by hand, but no secret, and replaces it only with --overwrite", async () => {
    const conf = "/etc/keepalived/keepalived.conf";
    await must(
      host,
      `printf '# mine\\n# auth_pass hunter2\\n' >>${conf}; echo '# hunter2' >>/etc/holdfast/users`,
    );
    for (const [flag, exit] of [
      ["--dry-run", 0],
      ["", 5],
      ["--overwrite", 0],
    ] as const) {
      const { code, stdout, stderr } = await shell(host, `${INSTALL} ${flag}`);
      assert.equal(code, exit, stderr);
      assert.match(
        stdout,
        /users was edited by hand[^]*keepalived.conf was edited by hand .*\n +\d+ - # mine\n/,
      );
      assert.doesNotMatch(stdout + stderr, /hunter2/);
    }
    assert.equal(await must(host, `grep -l '# mine' ${conf}*`), `${conf}.old\n`);
  });
});
