import assert from "node:assert/strict";
import { chmodSync, mkdtempSync } from "node:fs";
import { glusterdDropIn } from "../../src/cli/deploy/fence-setup.js";
import { BareHosts, must, shell } from "../lab/bare-hosts.js";
import type { Host } from "../lab/host.js";
import { hasVirtualIp } from "../lab/keepalived.js";
import { missingPrograms, VIRTUAL_IP_PROGRAMS } from "../lab/needs.js";
import { Network } from "../lab/network.js";
import { WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";

const HOLDFAST = "node /srv/program/bin/holdfast.js";
const INSTALL = `${HOLDFAST} install holdfast-cluster/n1`;
const UNINSTALL = `${HOLDFAST} uninstall`;
const CONF = "/etc/keepalived/keepalived.conf";
const DROP_IN = "/etc/systemd/system/glusterd.service.d/holdfast-socket.conf";
const NOTHING = "This host has no installation by holdfast install: nothing to change\n";

describe("holdfast uninstall", function () {
  this.timeout(4 * WITHIN_MS);
  let network: Network | undefined;
  let host: Host;
  let bare = "";

  /** Each path and checksum in the directories that install writes to. */
  const files = () =>
    must(
      host,
      `find /etc/holdfast* /etc/systemd/system /etc/keepalived -print -type f -exec sha256sum {} ';' 2>/dev/null | sort || true`,
    );
  const running = () =>
    must(
      host,
      `for unit in holdfast holdfast-companion keepalived; do for verb in is-active is-enabled; do
        if systemctl $verb $unit; then echo $unit $verb; fi; done; done`,
    );

  before(async function () {
    const why = missingPrograms({ ...VIRTUAL_IP_PROGRAMS, systemctl: "systemd", nft: "nftables" });
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    network = await Network.create();
    const prefix = mkdtempSync(`${network.directory}/prefix-`);
    chmodSync(prefix, 0o755);
    host = await new BareHosts(network, prefix).add("n1", "10.77.0.1");
    await must(
      host,
      `mkdir -p /srv/program /srv/holdfast /etc/keepalived; rm -f ${CONF}; mount --bind ${network.checkout} /srv/program
      ${HOLDFAST} init --host n1=10.77.0.1 --storage local --share demo --vip 10.77.0.10 --nfs 10.77.0.0/24=user:anna`,
    );
    bare = await files();
  });
  after(() => network?.close());

  it("leaves a host alone that was set up by hand", async () => {
    const unit = "/etc/systemd/system/holdfast.service";
    const said = await must(
      host,
      `cp /srv/program/deploy/holdfast.service ${unit}; ${UNINSTALL}; rm ${unit}`,
    );
    assert.equal(said, NOTHING);
  });

  it("changes nothing without root, or in a dry run", async () => {
    // The lab's systemctl does not run the unit that loads the rule.
    await must(
      host,
      `${INSTALL}; nft --file /etc/holdfast/nfs.nft
      echo kept | ${HOLDFAST} files put - demo:/file; echo long-password | ${HOLDFAST} users passwd anna`,
    );
    await until("the host has the virtual IP", WITHIN_MS, () => hasVirtualIp(host));
    const before = [await files(), await running()];
    const { code, stderr } = await shell(host, `cd /; setpriv --reuid holdfast ${UNINSTALL}`);
    assert.equal(code, 5);
    assert.match(stderr, /^holdfast: .*needs root. Next: run it with sudo\n$/);
    const said = await must(host, `${UNINSTALL} --dry-run`);
    assert.match(said, /^would remove \/etc\/holdfast\/node.yaml\n[^]*^Nothing was changed.\n$/m);
    assert.deepEqual([await files(), await running()], before);
  });

  it("stops the node before keepalived, removes all that install wrote, and says what stays", async () => {
    // A file stands in for glusterd's socket.
    const { commands, content } = glusterdDropIn(10_077);
    const open = commands.map((command) => command.join(" ")).join("; ");
    await must(
      host,
      `install -D /dev/null ${DROP_IN}; cat >${DROP_IN}; install /dev/null /run/glusterd.socket; ${open}`,
      content,
    );
    const said = await must(host, UNINSTALL);
    assert.deepEqual(said.match(/(?<=^systemctl stop ).*(?=\.service)/gm), [
      "holdfast",
      "keepalived",
      "holdfast-companion",
      "holdfast-nfs",
    ]);
    assert.match(
      said,
      /^Kept:\n.* \/var\/lib\/holdfast\n.* \/srv\/holdfast, .*\n.* user holdfast, .*\nThe node/m,
    );
    assert.match(said, /holdfast members remove n1$/m);
    assert.deepEqual([await files(), await running(), await hasVirtualIp(host)], [bare, "", false]);
    assert.equal(await must(host, "nft list tables; stat -c %g:%a /run/glusterd.socket"), "0:755\n");
    assert.equal(await must(host, UNINSTALL), NOTHING);
  });

  it("lets install bring the node back with its data", async () => {
    await must(host, `echo '# earlier' >${CONF}; ${INSTALL} --overwrite`);
    assert.equal(await must(host, `${HOLDFAST} files cat demo:/file`), "kept\n");
    assert.match(await must(host, `${HOLDFAST} users list`), /^anna /m);
  });

  it("saves edited files, also a broken one, and restores a keepalived.conf that was replaced twice", async () => {
    const said = await must(
      host,
      `echo '# later' >>holdfast-cluster/n1/keepalived.conf; ${INSTALL}
      echo 'mine: [' >>/etc/holdfast/node.yaml; touch /etc/holdfast/notes; ${UNINSTALL}`,
    );
    assert.match(
      said,
      /^move \/etc\/holdfast\/node.yaml to \/etc\/holdfast.saved-1: it was edited by hand$/m,
    );
    assert.match(said, /^ {2}\/etc\/holdfast\/notes, which install did not write$/m);
    assert.equal(
      await must(
        host,
        `cat ${CONF}; ls /etc/holdfast; cd /etc/holdfast.saved-1; stat -c %a .; tail -1 etc/holdfast/node.yaml`,
      ),
      "# earlier\nnotes\n700\nmine: [\n",
    );
    assert.equal(await running(), "");
  });

  it("saves each file of an installation without checksums, and leaves a keepalived with other work running", async () => {
    const said = await must(
      host,
      `${INSTALL} --overwrite; rm /etc/holdfast/checksums /etc/holdfast/notes
      echo 'include other.conf' >>${CONF}; ${UNINSTALL}; test ! -e /etc/holdfast; grep -q other.conf ${CONF}
      cmp holdfast-cluster/n1/node.yaml /etc/holdfast.saved-2/etc/holdfast/node.yaml`,
    );
    assert.match(said, /Remove vrrp_instance holdfast from/);
    assert.equal(await running(), "keepalived is-active\nkeepalived is-enabled\n");
    assert.equal(await must(host, UNINSTALL), NOTHING);
  });
});
