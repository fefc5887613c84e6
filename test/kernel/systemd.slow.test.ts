import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Guest, guestPrograms } from "../lab/guest/guest.js";
import { joinNetwork } from "../lab/namespaces.js";
import { missingPrograms } from "../lab/needs.js";
import { Network } from "../lab/network.js";
import { SERVICE_ID } from "../service-user.js";
import { until } from "../until.js";
import { bash } from "./client.js";

const WITHIN_MS = 360_000;
/** The guest has one slow CPU. */
const TIMING =
  "options: { leaseMs: 20000, leaseHeartbeatMs: 1000, tickMs: 100, proposalTimeoutMs: 30000, readyTimeoutMs: 20000 }";

describe("the generated units under systemd", function () {
  this.timeout(2 * WITHIN_MS);
  let network: Network | undefined;
  let guest: Guest;

  const sh = async (commands: string) =>
    (await guest.must(bash(commands), { cwd: "/root", timeoutMs: WITHIN_MS })).trim();
  const property = (name: string, unit = "holdfast") =>
    sh(`systemctl show --value --property=${name} ${unit}`);
  const readyz = async () => {
    // Each request costs the guest time that its node needs.
    await sleep(500);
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
    });
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    network = await Network.create();
    joinNetwork((await network.add("terminal", "10.77.0.8")).pid);
    guest = await Guest.start(network, { kernel: "uml", systemd: true, memoryMb: 1536 });
    await until("systemd has booted", WITHIN_MS, () => sh("sleep 1; systemctl is-active multi-user.target"));
    await sh(`
      mkdir -p /opt/holdfast /opt/node /srv/holdfast /storage; touch /opt/node/node
      mount --bind ${network.checkout} /opt/holdfast; mount --bind ${network.node} /opt/node/node
      mount -t tmpfs -o mode=755 tmpfs /storage; mount --bind /storage /srv/holdfast
      holdfast() { /opt/node/node /opt/holdfast/bin/holdfast.js "$@"; }
      holdfast init --host n1=${guest.host.address} --storage local --share demo
      echo '${TIMING}' >>holdfast-cluster/n1/node.yaml
      holdfast install holdfast-cluster/n1`);
  });
  afterEach(async function () {
    if (this.currentTest?.state === "failed")
      console.log(await sh("journalctl --no-pager -n 40; tail -n 20 /var/lib/holdfast/log"));
  });
  after(() => network?.close());

  it("serve on ports below 1024, as the service user", async () => {
    await ready();
    await sh("echo secret | /opt/node/node /opt/holdfast/bin/holdfast.js --timeout 100s users passwd anna");
    await dav("-X PUT -d first");
    assert.equal(await sh("stat -c %u /storage/demo/file"), String(SERVICE_ID));
  });

  it("start the node again after a crash, which the watchdog sees", async () => {
    const watchdog = await property("MainPID", "holdfast-companion");
    await sh(`kill -KILL ${await property("MainPID")}`);
    await until("systemd restarts it", WITHIN_MS, async () => (await property("NRestarts")) === "1");
    await ready();
    assert.equal(await dav(""), "first");
    assert.equal(await property("MainPID", "holdfast-companion"), watchdog);
    assert.match(await sh("journalctl --no-pager -u holdfast-companion"), /n1 ended: /);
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
});
