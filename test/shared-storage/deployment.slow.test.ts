import assert from "node:assert/strict";
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Writer } from "../kernel/writer.js";
import { ADDRESSES, NODE_NAMES, VIRTUAL_IP } from "../lab/addresses.js";
import { BareHosts, must, shell } from "../lab/bare-hosts.js";
import { CEPH_FS, cephStorage } from "../lab/ceph.js";
import { Guest, guestPrograms } from "../lab/guest/guest.js";
import type { Host } from "../lab/host.js";
import { hasVirtualIp } from "../lab/keepalived.js";
import { missing, PASSWORD } from "../lab/lab.js";
import { joinNetwork } from "../lab/namespaces.js";
import { CHECKOUT, Network } from "../lab/network.js";
import { WITHIN_MS } from "../lab/processes.js";
import { needRegistry, succeed } from "../package/npm.js";
import { SERVICE_ID } from "../service-user.js";
import { until } from "../until.js";

const PAGE = readFileSync(join(CHECKOUT, "docs", "setting-up.md"), "utf8");

/** The commands below a heading of the page. */
function commandsOf(heading: string): string {
  const section = PAGE.split(/^## /m).find((text) => text.startsWith(heading)) ?? "";
  const commands = /^```sh\n(.*?)^```/ms.exec(section)?.[1];
  if (commands === undefined) throw new Error(`the page has no commands below "${heading}"`);
  return commands.trim();
}

/** All hosts, the storage and a guest share this machine's cores. A lease of a second would get live hosts fenced. */
const SLOW_MACHINE =
  "  options: { leaseMs: 6000, tickMs: 50, readyTimeoutMs: 5000, loopDelayDegradedMs: 5000 }\n";
/** Every file that an installation writes, with its inode and time, and the processes that it has started. */
const FINGERPRINT = "find /etc /run/systemd -type f -printf '%p %i %C@\\n' | sort; ls /var/lib /srv/holdfast";

describe("the deployment page, from the packed tarball on CephFS", function () {
  this.timeout(8 * WITHIN_MS);
  const [installing = "", ...mounting] = commandsOf("1.").split("\n");
  let work: string | undefined;
  let network: Network | undefined;
  let bare: BareHosts;
  let operator: Host;
  let hosts: Host[] = [];
  let dead: Host;
  let guest: Guest;
  let writer: Writer | undefined;
  let hasFailed = false;

  before(async function () {
    const programs = {
      ...guestPrograms("uml"),
      "mount.cifs": "cifs-utils",
      systemctl: "systemd",
      perl: "perl",
    };
    const why = missing({ storage: "ceph", virtualIp: true }, programs);
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    await needRegistry(this);
    work = mkdtempSync("/var/tmp/holdfast-deployment-");
    const prefix = join(work, "prefix");
    await succeed(CHECKOUT, "npm", "pack", "--silent", "--ignore-scripts", "--pack-destination", work);
    // The lab has no route to the registry, so the page's first command runs once, for the /usr/local of all hosts.
    await succeed(
      work,
      "sh",
      "-c",
      `umask 022; ${installing} --prefix ${prefix} --prefer-offline --no-audit --no-fund`,
    );
    network = await Network.create();
    const storage = cephStorage(network);
    bare = new BareHosts(network, prefix);
    await storage.start(await network.add("storage", ADDRESSES.storage));
    operator = await bare.add("client", ADDRESSES.client);
    hosts = await Promise.all(NODE_NAMES.map((name) => bare.add(name, ADDRESSES[name])));
    joinNetwork(operator.pid);
  });
  beforeEach(function () {
    if (hasFailed) assert.fail("an earlier step has failed");
  });
  afterEach(async function () {
    if (this.currentTest?.state !== "failed") return;
    hasFailed = true;
    for (const host of hosts)
      console.log(
        `--- ${host.name}\n${(await shell(host, "tail -n 15 /var/log/*.log /var/lib/holdfast/log")).stdout}`,
      );
  });
  after(async () => {
    writer?.end();
    await network?.close();
    if (work !== undefined) rmSync(work, { recursive: true, force: true });
  });

  /** ceph-fuse stays behind, and must not keep the shell's output open. */
  const prepare = (host: Host) => must(host, `{ ${mounting.join("\n")}\n} >/var/log/mount.log 2>&1`);
  const healthy = () =>
    until("status is ok", 2 * WITHIN_MS, () =>
      must(operator, "holdfast status >&2 || { sleep 1; false; }; echo ok"),
    );
  const items = async <Item>(command: string) =>
    (JSON.parse(await must(operator, `holdfast ${command} -o json`)) as { items: Item[] }).items;

  async function assertNothingLost(): Promise<void> {
    assert.ok(writer);
    await writer.progress();
    const { acknowledged } = writer;
    // The writer goes on, and ceph-fuse may garble a read that is not direct (docs/storage.md).
    const read = `dd if=/srv/holdfast/demo/${writer.name} iflag=direct bs=1M status=none`;
    const stored = await must(hosts[0] as Host, read);
    assert.equal(stored.slice(0, acknowledged.length), acknowledged);
  }

  it("has five steps", () => {
    assert.equal(PAGE.match(/^## \d/gm)?.length, 5);
  });

  it("steps 1 and 2: a host that is not fit gets one line and no change, and so does a dry run", async () => {
    const [n1] = hosts as [Host];
    await must(operator, commandsOf("2."));
    appendFileSync(operator.path("/root/holdfast-cluster/cluster.yaml"), SLOW_MACHINE);
    await must(
      operator,
      "holdfast init --refresh; for n in n1 n2; do scp -r holdfast-cluster/$n root@10.77.0.1:; done",
    );
    await must(n1, "mkdir /srv/holdfast");
    const before = await must(n1, FINGERPRINT);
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
    await Promise.all(hosts.map(prepare));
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

  it("steps 3 and 4 make a healthy cluster; a second install changes nothing, and overwrites nothing unasked", async () => {
    const [n1] = hosts as [Host];
    await must(operator, commandsOf("3."));
    await healthy();
    await until("step 4", WITHIN_MS, () => must(operator, commandsOf("4."), `${PASSWORD}\n`));
    assert.equal(
      await must(n1, "stat -c %u /proc/$(cat /var/lib/holdfast/pid) /srv/holdfast/demo | uniq"),
      `${SERVICE_ID}\n`,
    );
    assert.match(await must(n1, "holdfast users list"), /anna/);
    await must(n1, "echo '# mine' >>/etc/holdfast/node.yaml");
    const before = await must(n1, FINGERPRINT);
    assert.match((await shell(n1, "holdfast install n1")).stderr, /node\.yaml\. Next: add --overwrite/);
    await must(n1, "echo '# mine' >>n1/node.yaml");
    assert.match(await must(n1, "holdfast install n1"), /^n1 .*nothing to change\n$/);
    assert.equal(await must(n1, FINGERPRINT), before);
    await must(n1, "sed -i '$d' /etc/holdfast/node.yaml");
  });

  it("step 5: a kernel's mount keeps its open file through the death of the host with the virtual IP", async () => {
    assert.ok(network);
    guest = await Guest.start(network, { kernel: "uml" });
    await guest.must(["sh", "-c", commandsOf("5.")], { env: { PASSWD: PASSWORD } });
    writer = new Writer(guest, "/mnt", "records");
    await writer.progress();
    dead = await until("one host has the virtual IP", WITHIN_MS, async () => {
      const has = await Promise.all(hosts.map(hasVirtualIp));
      return has.filter(Boolean).length === 1 ? hosts[has.indexOf(true)] : undefined;
    });
    dead.freeze();
    await dead.cable("down");
    hosts = hosts.filter((host) => host !== dead);
    await assertNothingLost();
    await until("the dead host's mount is evicted", WITHIN_MS, async () =>
      (await must(operator, "ceph osd blocklist ls")).includes(`${dead.address}:`),
    );
  });

  it("a new host replaces the dead one", async () => {
    const n4 = await bare.add("n4", "10.77.0.4");
    hosts.push(n4);
    await must(n4, `ceph fs authorize ${CEPH_FS} client.n4 / rw -o /etc/ceph/ceph.client.n4.keyring`);
    await prepare(n4);
    const replacing = commandsOf("Adding or replacing")
      .replace("--replace n3", `--replace ${dead.name}`)
      .replace("1 2 4", hosts.map(({ name }) => name.slice(1)).join(" "));
    assert.doesNotMatch(await must(operator, replacing), /systemctl restart/);
    await healthy();
    const voters = (await items<{ node: string; role: string }>("status")).filter(
      ({ role }) => role !== "learner",
    );
    assert.deepEqual(
      voters.map(({ node }) => node),
      hosts.map(({ name }) => name),
    );
    await assertNothingLost();
  });

  it("a share is added and another's users change, under the mount", async () => {
    await must(operator, commandsOf("Shares").replace(ADDRESSES.n1, (hosts[0] as Host).address));
    const dav = `curl -sSf --cacert holdfast-cluster/certs/ca.crt -u 'anna:${PASSWORD}' -X PUT -d new https://${VIRTUAL_IP}/Plans/file`;
    await must(operator, dav);
    await guest.must(
      ["sh", "-c", `mkdir /plans; ${commandsOf("5.").replace("/demo /mnt", "/plans /plans")}`],
      { env: { PASSWD: PASSWORD } },
    );
    assert.equal(await guest.must(["cat", "/plans/file"]), "new");
    await assertNothingLost();
  });

  it("a rolling upgrade stops where its command fails, and then goes through under the mount", async () => {
    const buildId = operator.path("/usr/local/lib/node_modules/holdfast/dist/src/build-id");
    assert.ok(existsSync(buildId));
    writeFileSync(buildId, "newer\n");
    const failed = await shell(operator, "holdfast upgrade --run false");
    assert.deepEqual([failed.code, failed.stdout.match(/ -> /g)?.length], [5, 1], failed.stderr);
    await must(
      operator,
      "holdfast upgrade --wait 2m --run 'ssh root@{address} systemctl restart holdfast holdfast-companion'",
    );
    await healthy();
    for (const { build } of await items<{ build: string }>("status")) assert.match(build, /\+newer$/);
    await assertNothingLost();
  });
});
