import assert from "node:assert/strict";
import { realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Guest, guestPrograms } from "../lab/guest/guest.js";
import { commandsOf } from "../lab/manual.js";
import { joinNetwork } from "../lab/namespaces.js";
import { missingPrograms } from "../lab/needs.js";
import { Network } from "../lab/network.js";
import { buildDeb, DEB_PROGRAMS, installRelease } from "../package/deb.js";
import { needRegistry } from "../package/npm.js";
import { SERVICE_ID } from "../service-user.js";
import { until } from "../until.js";
import { bash } from "./client.js";
import { Writer } from "./writer.js";

const WITHIN_MS = 360_000;
/** Each request costs the guest time that its node needs. */
const POLL_MS = 500;
const OPTIONS = {
  cwd: "/root",
  timeoutMs: WITHIN_MS,
  env: { npm_config_prefix: "/usr/local" },
};
/** The guest has one slow CPU. */
const TIMING =
  "options: { leaseMs: 20000, leaseHeartbeatMs: 1000, tickMs: 100, proposalTimeoutMs: 30000, readyTimeoutMs: 20000 }";
/** What `apt` could start or create. */
const SERVICES =
  "systemctl list-units --state=running --plain --no-legend 'holdfast*' 'keepalived*'; cat /etc/passwd; find /etc/systemd /etc/holdfast -printf '%p %C@\\n' | sort";
/** Without `.holdfast` in a share, whose probes a node writes until it stops. */
const contentOf = (directories: string) =>
  `find ${directories} -name .holdfast -prune -o -printf '%p %U %m\\n' -type f -exec sha256sum {} + | sort`;

describe("the Debian package and its units under systemd", function () {
  this.timeout(2 * WITHIN_MS);
  let network: Network | undefined;
  let guest: Guest;

  const sh = async (commands: string) => (await guest.must(bash(commands), OPTIONS)).trim();
  const rejected = async (commands: string, why: RegExp) => {
    const { code, stdout, stderr } = await guest.run(bash(commands), OPTIONS);
    assert.match(stdout + stderr, why);
    assert.notEqual(code, 0);
  };
  const property = (name: string, unit = "holdfast") =>
    sh(`systemctl show --value --property=${name} ${unit}`);
  const readyz = async () => {
    await sleep(POLL_MS);
    const response = await fetch(`http://${guest.host.address}:7501/readyz?verbose`);
    return { ok: response.ok, text: await response.text() };
  };
  const ready = () => until("the node is ready", WITHIN_MS, async () => (await readyz()).ok);
  /** The listener may come a moment after readiness. */
  const dav = (args: string) =>
    sh(
      `curl -sSf --retry 20 --retry-all-errors --retry-delay 1 --cacert /etc/holdfast/tls/ca.crt -u anna:secret https://${guest.host.address}/demo/file ${args}`,
    );

  before(async function () {
    const why = missingPrograms({
      ...guestPrograms("uml"),
      systemctl: "systemd",
      curl: "curl",
      perl: "perl",
      nft: "nftables",
      "mount.cifs": "cifs-utils",
      ...DEB_PROGRAMS,
    });
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    await needRegistry(this);
    network = await Network.create();
    const [deb, prefix] = await Promise.all([buildDeb(network.directory), installRelease(network.directory)]);
    joinNetwork((await network.add("terminal", "10.77.0.8")).pid);
    guest = await Guest.start(network, { kernel: "uml", systemd: true, memoryMb: 2048 });
    await until("systemd has booted", WITHIN_MS, () => sh("sleep 1; systemctl is-active multi-user.target"));
    assert.equal(await sh("stat -f -c %T /usr /etc /var | uniq"), "overlayfs", "nothing reaches the machine");
    const npm = realpathSync(join(dirname(process.execPath), "npm"));
    // Without package lists and an index of manual pages, apt has far less to read.
    await sh(`
      rm -rf /var/lib/apt/lists/* /var/lib/man-db/auto-update /etc/apt/apt.conf.d/*packagekit; cp ${deb} .
      cp -a ${prefix}/* /usr/local; ln -sf ${npm} /usr/local/bin/npm
      touch /usr/local/bin/node; mount --bind ${network.node} /usr/local/bin/node
      mkdir -p /srv/holdfast /storage
      mount -t tmpfs -o mode=755 tmpfs /storage; mount --bind /storage /srv/holdfast
      holdfast init --host n1=${guest.host.address} --storage local --share demo
      echo '  ${TIMING}' >>holdfast-cluster/cluster.yaml; holdfast init --refresh
      holdfast install holdfast-cluster/n1`);
  });
  afterEach(async function () {
    if (this.currentTest?.state === "failed")
      console.log(await sh("journalctl --no-pager -n 40; tail -n 20 /var/lib/holdfast/log"));
  });
  after(() => network?.close());

  it("take over from the tarball by the manual's commands, with files and users, and without another Node.js", async () => {
    await ready();
    await sh("echo secret | holdfast --timeout 100s users passwd anna");
    await dav("-X PUT -d old");
    const [stop = "", uninstall = "", apt = "", ...rest] = commandsOf(
      "operating/upgrades",
      "From the tarball",
    )[0].split("\n");
    await rejected(apt, /holdfast: \/usr\/local\/bin\/holdfast was installed by npm\. Next: /);
    await sh(
      `${stop}\n${uninstall}\numount /usr/local/bin/node; rm -f {/usr,/usr/local}/bin/{node,nodejs,npm}`,
    );
    const before = await sh(SERVICES);
    await sh(apt);
    assert.equal(await sh(SERVICES), before);
    // Of the families of nftables, this kernel has only `bridge`.
    await sh(`sed -i '/^ports:/a\\  nfs: 2049' holdfast-cluster/cluster.yaml
      holdfast init --refresh; cp -r holdfast-cluster/n1 .
      sed -i 's/table inet/table bridge/' n1/{nfs.nft,holdfast-nfs.service}; echo 'flush ruleset' >/etc/nftables.conf
      ${rest.join("\n")}`);
    await ready();
    assert.equal(await dav(""), "old");
    for (const unit of ["holdfast", "holdfast-companion"])
      assert.equal(
        await sh(`readlink /proc/${await property("MainPID", unit)}/exe`),
        "/usr/lib/holdfast/node",
      );
  });

  it("serve on ports below 1024, as the service user, and the console's files", async () => {
    await dav("-X PUT -d first");
    assert.equal(await sh("stat -c %u /storage/demo/file"), String(SERVICE_ID));
    await sh("echo secret | holdfast --timeout 100s users passwd admin");
    const page = `curl -sSf --cacert /etc/holdfast/tls/ca.crt -u admin:secret https://${guest.host.address}:7801/`;
    assert.match(await sh(page), /<title>/);
  });

  it("save a snapshot by the backup timer's service", async () => {
    assert.equal(await property("ActiveState", "holdfast-backup.timer"), "active");
    await sh("systemctl start holdfast-backup");
    assert.match(await sh("ls /var/lib/holdfast-backup"), /^holdfast-.*\.snapshot$/m);
    assert.equal(await sh("cat /var/lib/holdfast/backup-result"), "success");
  });

  it("load the rule for NFS, and again after nftables has flushed it", async () => {
    const rule = "nft list table bridge holdfast";
    assert.match(await sh(rule), /sport 2049/);
    await sh("systemctl start nftables; systemctl reload holdfast-nfs");
    for (const verb of ["restart", "reload"]) {
      await sh(`systemctl ${verb} nftables`);
      await until(`the rule is back after a ${verb}`, WITHIN_MS, () => sh(`sleep 0.5; ${rule}`));
    }
  });

  it("start the node again after a crash, which the watchdog sees and a mount's open file survives", async () => {
    const [mount] = commandsOf("operating/setting-up", "5.");
    await sh(`PASSWD=secret ${mount.replace("10.77.0.10", guest.host.address)}`);
    const writer = new Writer(guest, "/mnt", "records");
    await writer.progress();
    const watchdog = await property("MainPID", "holdfast-companion");
    await sh(`kill -KILL ${await property("MainPID")}`);
    await until("systemd restarts it", WITHIN_MS, async () => (await property("NRestarts")) === "1", POLL_MS);
    await ready();
    assert.equal(await dav(""), "first");
    assert.equal(await property("MainPID", "holdfast-companion"), watchdog);
    assert.match(await sh("journalctl --no-pager -u holdfast-companion"), /n1 ended: /);
    await writer.progress();
    const { acknowledged } = writer;
    assert.ok((await guest.must(["cat", "/storage/demo/records"])).startsWith(acknowledged));
    writer.end();
    await until("the writer has ended", WITHIN_MS, () => sh("sleep 0.5; umount /mnt; echo done"));
  });

  it("answer the node's user, and no other, at the socket for Ceph's monitors", async () => {
    const ask = (user: string) => `runuser -u ${user} -- perl -MIO::Socket::UNIX -e '
      my $unit = IO::Socket::UNIX->new("/run/holdfast-monitors.sock") or die $!;
      print $unit "127.0.0.1\\n"; shutdown $unit, 1; print <$unit>'`;
    await sh(`echo 127.0.0.1:3300 >/etc/holdfast/monitors
      cp /usr/lib/holdfast/deploy/holdfast-monitors* /run/systemd/system
      sed -i 's|/opt/holdfast|/usr/lib/holdfast|' /run/systemd/system/holdfast-monitors*
      systemctl start holdfast-monitors.socket`);
    // This kernel cannot close the connections of other processes.
    assert.match(await sh(ask("holdfast")), /^closed 0$/m);
    await rejected(ask("nobody"), /Permission denied/);
    await sh(
      "systemctl stop holdfast-monitors.socket; rm /run/systemd/system/holdfast-monitors* /etc/holdfast/monitors",
    );
  });

  it("leave openat2 and the setgid bit working", async () => {
    // The same unit around a few lines of Perl. 437 is openat2, and 010000000 O_PATH.
    const probe = `my ($path, $how) = ("/", pack("QQQ", 010000000, 0, 0));
      syscall(437, -100, $path, $how, 24) >= 0 or die "openat2: $!";
      mkdir("/srv/holdfast/demo/team") && chmod(02770, "/srv/holdfast/demo/team") or die "chmod: $!"`;
    await sh(`echo '${probe}' >/opt/probe.pl
      sed 's|^ExecStart=.*|ExecStart=/usr/bin/perl /opt/probe.pl|; s/^Type=.*/Type=oneshot/; /^Restart/d' \\
        /etc/systemd/system/holdfast.service >/etc/systemd/system/probe.service
      systemctl start probe`);
    assert.equal(await sh("stat -c %a /storage/demo/team"), "2770");
  });

  it("stop gracefully, start at boot on a mount that hangs, and serve once the storage is mounted", async () => {
    await sh("systemctl stop holdfast holdfast-companion; umount /srv/holdfast");
    assert.deepEqual([await property("Result"), await property("ExecMainStatus")], ["success", "0"]);
    // A FUSE mount whose server never responds, and then ends.
    await sh(`modprobe fuse || true; exec 9<>/dev/fuse
      mount -i -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0,allow_other silent /srv/holdfast
      sleep infinity >/dev/null 2>&1 </dev/null & echo $! >/run/silent`);
    await sh("systemctl start multi-user.target");
    await until("the node responds", WITHIN_MS, readyz);
    const pid = await property("MainPID");
    await sh("kill $(cat /run/silent); umount --lazy --no-canonicalize /srv/holdfast");
    await until("the node misses its storage", WITHIN_MS, async () =>
      /is the storage mounted/.test((await readyz()).text),
    );
    await sh("mount --bind /storage /srv/holdfast");
    await ready();
    await dav("-X PUT -d second");
    assert.deepEqual([await sh("cat /storage/demo/file"), await property("MainPID")], ["second", pid]);
    assert.equal(await property("ActiveState", "holdfast-companion"), "active");
  });

  it("are not removed under a running node, and leave data and shares when they are", async () => {
    const [dryRun = "", uninstall = "", remove = ""] = commandsOf(
      "operating/operations",
      "Uninstalling",
    )[0].split("\n");
    await rejected(
      `${remove} <<<y`,
      /holdfast: process \d+ runs from this package\. Next: holdfast uninstall/,
    );
    await sh(dryRun);
    assert.equal(await dav(""), "second");
    const shares = await sh(contentOf("/storage"));
    await sh(uninstall);
    assert.equal(
      await sh("find /etc/systemd/system -name 'holdfast*'; nft list tables | sed -n /holdfast/p"),
      "",
    );
    await sh("test -d /var/lib/holdfast/db; mkdir -p /etc/holdfast; echo mine >/etc/holdfast/own");
    const kept = contentOf("/var/lib/holdfast /etc/holdfast");
    const before = await sh(kept);
    // dpkg has nothing to keep of this package, so its removal is a purge.
    await sh(`${remove} <<<y; dpkg --purge holdfast`);
    await sh("test ! -e /usr/lib/holdfast; test ! -e /usr/bin/holdfast");
    assert.deepEqual([await sh(contentOf("/storage")), await sh(kept)], [shares, before]);
  });
});
