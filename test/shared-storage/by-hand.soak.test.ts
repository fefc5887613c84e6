import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { Writer } from "../kernel/writer.js";
import { ADDRESSES, VIRTUAL_IP } from "../lab/addresses.js";
import { must, shell } from "../lab/bare-hosts.js";
import { CEPH_FS } from "../lab/ceph.js";
import { step } from "../lab/deployment.js";
import { Guest, guestPrograms } from "../lab/guest/guest.js";
import type { Host } from "../lab/host.js";
import { PASSWORD } from "../lab/lab.js";
import { commandsOf } from "../lab/manual.js";
import { useDeployment } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { SERVICE_ID } from "../service-user.js";
import { until } from "../until.js";

/** All hosts, the storage and a guest share this machine's cores. A lease of a second would get live hosts fenced. */
const SLOW_MACHINE =
  "  options: { leaseMs: 6000, tickMs: 50, readyTimeoutMs: 5000, loopDelayDegradedMs: 5000 }\n";
/** Every file that an installation writes, with its inode and time, and the processes that it has started. */
const FINGERPRINT = "find /etc /run/systemd -type f -printf '%p %i %C@\\n' | sort; ls /var/lib /srv/holdfast";

describe("setting up by hand, from the Debian package on CephFS", function () {
  this.timeout(8 * WITHIN_MS);
  const site = useDeployment(
    { storage: "ceph" },
    { ...guestPrograms("uml"), "mount.cifs": "cifs-utils", perl: "perl" },
  );
  let operator: Host;
  let hosts: Host[] = [];
  let dead: Host;
  let guest: Guest;
  let writer: Writer | undefined;

  before(() => void ({ operator, hosts } = site()));
  after(() => writer?.end());

  const prepare = (host: Host) => site().mountCeph(host);
  const healthy = () => site().untilHealthy();

  async function assertNothingLost(): Promise<void> {
    assert.ok(writer);
    await writer.progress();
    const { acknowledged } = writer;
    const read = `dd if=/srv/holdfast/demo/${writer.name} iflag=direct bs=1M status=none`;
    const stored = await writer.whilePaused(() => must(hosts[0] as Host, read));
    assert.equal(stored.slice(0, acknowledged.length), acknowledged);
  }

  it("a host that is not fit gets one line and no change, and so does a dry run", async () => {
    const [n1] = hosts as [Host];
    await must(operator, step("2."));
    appendFileSync(operator.path("/root/holdfast-cluster/cluster.yaml"), SLOW_MACHINE);
    await must(
      operator,
      "holdfast init --refresh; for n in n1 n2; do scp -r holdfast-cluster/$n root@10.77.0.1:; done",
    );
    await must(n1, "mkdir /srv/holdfast");
    let before = await must(n1, FINGERPRINT);
    const rejected = async (host: Host, command: string, why: RegExp) => {
      const { code, stdout, stderr } = await shell(host, command);
      assert.deepEqual([code, stdout], [5, ""], stderr);
      assert.match(stderr, new RegExp(`^holdfast: .*${why.source}.* Next: .*\\n$`));
    };
    await rejected(
      operator,
      "holdfast install holdfast-cluster/n1",
      /10\.77\.0\.1, the address of n1, is not this host's/,
    );
    await rejected(n1, "holdfast install n2", /is for n2 .* this host is n1/);
    await rejected(n1, "holdfast install n1", /not shared storage/);
    assert.equal(await must(n1, FINGERPRINT), before);
    await Promise.all(hosts.map(prepare));
    before = await must(n1, FINGERPRINT);
    const install =
      'process.exit(child_process.spawnSync("holdfast", ["install", "n1"], { stdio: "inherit" }).status)';
    await rejected(
      n1,
      `node -e 'net.createServer().listen(445, "10.77.0.1", () => ${install})'`,
      /445, for SMB, is in use/,
    );
    assert.match(
      await must(n1, "holdfast install n1 --dry-run"),
      /^would create user holdfast[^]*Nothing was changed/,
    );
    assert.equal(await must(n1, FINGERPRINT), before);
  });

  it("install makes a healthy cluster; a second install changes nothing, and overwrites nothing unasked", async () => {
    const [n1] = hosts as [Host];
    await site().install();
    assert.equal(
      await must(n1, "stat -c %u /proc/$(cat /var/lib/holdfast/pid) /srv/holdfast/demo | uniq"),
      `${SERVICE_ID}\n`,
    );
    assert.equal(
      await must(n1, "readlink /proc/$(cat /var/lib/holdfast/pid)/exe"),
      "/usr/lib/holdfast/node\n",
    );
    assert.match(await must(n1, "holdfast users list"), /anna/);
    await must(n1, 'test "$(stat -c %a:%u /etc/holdfast/node.yaml)" = 640:0');
    await must(n1, "echo '# mine' >>/etc/holdfast/node.yaml");
    const before = await must(n1, FINGERPRINT);
    assert.match((await shell(n1, "holdfast install n1")).stderr, /node\.yaml\. Next: add --overwrite/);
    await must(n1, "echo '# mine' >>n1/node.yaml");
    assert.match(await must(n1, "holdfast install n1"), /^n1 .*nothing to change\n$/);
    assert.equal(await must(n1, FINGERPRINT), before);
    await must(n1, "sed -i '$d' /etc/holdfast/node.yaml");
  });

  it("a kernel's mount keeps its open file through the death of the host with the virtual IP", async () => {
    guest = await Guest.start(site().network, { kernel: "uml" });
    await guest.must(["sh", "-c", step("5.")], { env: { PASSWD: PASSWORD } });
    writer = new Writer(guest, "/mnt", "records");
    await writer.progress();
    dead = await site().virtualIpOwner();
    dead.freeze();
    await dead.cable("down");
    site().hosts = hosts = hosts.filter((host) => host !== dead);
    await assertNothingLost();
    await until("the dead host's mount is evicted", WITHIN_MS, async () =>
      (await must(operator, "ceph osd blocklist ls")).includes(`${dead.address}:`),
    );
  });

  it("a new host replaces the dead one", async () => {
    const n4 = await site().addHost("n4", "10.77.0.4");
    hosts.push(n4);
    await must(n4, `ceph fs authorize ${CEPH_FS} client.n4 / rw -o /etc/ceph/ceph.client.n4.keyring`);
    await prepare(n4);
    const replacing = commandsOf("reference/deploying/by-hand", "Add or replace")[0]
      .replace("--replace n3", `--replace ${dead.name}`)
      .replace("1 2 4", hosts.map(({ name }) => name.slice(1)).join(" "));
    assert.doesNotMatch(await must(operator, replacing), /systemctl restart/);
    await healthy();
    const voters = (await site().items<{ node: string; role: string }>("status")).filter(
      ({ role }) => role !== "learner",
    );
    assert.deepEqual(
      voters.map(({ node }) => node),
      hosts.map(({ name }) => name),
    );
    await assertNothingLost();
  });

  it("a share is added and another's users change, under the mount", async () => {
    const [adding] = commandsOf("operating/shares", "Add a share");
    await must(operator, adding.replace(ADDRESSES.n1, (hosts[0] as Host).address));
    const dav = `curl -sSf --cacert holdfast-cluster/certs/ca.crt -u 'anna:${PASSWORD}' -X PUT -d new https://${VIRTUAL_IP}/Plans/file`;
    await must(operator, dav);
    await guest.must(["sh", "-c", `mkdir /plans; ${step("5.").replace("/demo /mnt", "/plans /plans")}`], {
      env: { PASSWD: PASSWORD },
    });
    assert.equal(await guest.must(["cat", "/plans/file"]), "new");
    await assertNothingLost();
  });

  it("a rolling upgrade stops where apt meets a running node, and by the manual goes through under the mount", async () => {
    const newer = join(site().network.directory, "newer");
    await must(
      operator,
      `mkdir ${newer}; cd ${newer}; dpkg-deb --raw-extract ${site().deb} tree
      sed -i '/^Version/s/$/+1/' tree/DEBIAN/control; echo newer >tree/usr/lib/holdfast/dist/src/build-id
      dpkg-deb -Znone --build tree .; apt install ./holdfast_*.deb
      { echo cd ${newer}; cat; } >upgrade.sh`,
      commandsOf("reference/deploying/by-hand", "Upgrade")[0],
    );
    const failed = await shell(
      operator,
      `holdfast upgrade --run 'ssh root@{address} apt install ${newer}/*.deb'`,
    );
    assert.deepEqual([failed.code, failed.stdout.match(/ -> /g)?.length], [5, 1], failed.stderr);
    assert.match(failed.stdout + failed.stderr, /runs from this package\. Next: systemctl stop/);
    await must(operator, `holdfast upgrade --wait 2m --run 'ssh root@{address} sh -e ${newer}/upgrade.sh'`);
    await healthy();
    for (const { build } of await site().items<{ build: string }>("status")) assert.match(build, /\+newer$/);
    await assertNothingLost();
  });
});
