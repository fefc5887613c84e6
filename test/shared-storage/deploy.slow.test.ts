import assert from "node:assert/strict";
import { join } from "node:path";
import { Writer } from "../kernel/writer.js";
import { ADDRESSES, VIRTUAL_IP } from "../lab/addresses.js";
import { must, shell } from "../lab/bare-hosts.js";
import { step } from "../lab/deployment.js";
import { Guest, guestPrograms } from "../lab/guest/guest.js";
import type { Host } from "../lab/host.js";
import { PASSWORD } from "../lab/lab.js";
import { commandsOf } from "../lab/manual.js";
import { useDeployment } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { makeEmpty, SSH_PROGRAMS, startSshd } from "../lab/sshd.js";
import { until } from "../until.js";

/** All hosts, the storage and a guest share this machine's cores. A lease of a second would get live hosts fenced. */
const SLOW_MACHINE = { leaseMs: 6_000, tickMs: 50, readyTimeoutMs: 5_000, loopDelayDegradedMs: 5_000 };
/** The files that a deployment may write, with their inodes and times. */
const FINGERPRINT =
  "find /etc /run/systemd /root /srv -xdev -type f -printf '%p %i %C@\\n' | sort; ls --ignore=holdfast-deploy.lock /run /var/cache";

describe("holdfast deploy over a real sshd, from empty hosts on CephFS", function () {
  this.timeout(8 * WITHIN_MS);
  const site = useDeployment(
    { storage: "ceph", isEmpty: true },
    { ...guestPrograms("uml"), ...SSH_PROGRAMS, "mount.cifs": "cifs-utils", perl: "perl" },
  );
  let operator: Host;
  let hosts: Host[] = [];
  let dead: Host;
  let guest: Guest;
  let writer: Writer | undefined;

  async function prepare(host: Host): Promise<void> {
    await startSshd(site(), host);
    await makeEmpty(site(), host);
  }
  before(async () => {
    ({ operator, hosts } = site());
    for (const host of hosts) await prepare(host);
    await must(operator, "for name in n1 n2; do ceph auth rm client.$name; done");
  });
  after(() => writer?.end());

  const onAll = (command: string, all = hosts) => Promise.all(all.map((host) => must(host, command)));
  const pids = (all = hosts) => onAll("cat /var/lib/holdfast/pid", all);

  /** Runs commands that end with `holdfast deploy`, and returns all that they print. */
  async function deploy(commands = step("3."), code = 0): Promise<string> {
    const result = await shell(operator, `${commands} --yes 2>&1`);
    if (process.env["VERBOSE"]) console.log(result.stdout);
    assert.equal(result.code, code, result.stdout);
    return result.stdout;
  }

  async function assertNothingLost(): Promise<void> {
    assert.ok(writer);
    await writer.progress();
    const { acknowledged } = writer;
    const read = `dd if=/srv/holdfast/demo/${writer.name} iflag=direct bs=1M status=none`;
    const stored = await writer.whilePaused(() => must(hosts[0] as Host, read));
    assert.equal(stored.slice(0, acknowledged.length), acknowledged);
  }

  it("takes at most eight commands from a checkout to a mounted share", () => {
    const commands = [1, 2, 3, 4, 5].flatMap((i) => step(`${i}.`).split(/(?<!\\)\n/));
    assert.ok(commands.length <= 8, commands.join("\n"));
  });

  it("changes nothing in a dry run, without consent, or if a host's key is unknown", async () => {
    await must(operator, `${step("1.").replace("make deb", "")}\n${step("2.")}`);
    site().editPlan({ "settings.options": SLOW_MACHINE });
    const before = await onAll(FINGERPRINT, [operator, ...hosts]);
    assert.match(
      await deploy("holdfast deploy --dry-run"),
      /^On n1 .*, then n3 .*\n {2}install holdfast_.*\n {2}install keepalived, ceph-fuse\n[^]*Nothing was changed/m,
    );
    assert.match((await shell(operator, step("3."))).stderr, /confirmation is required/);
    assert.deepEqual(await onAll(FINGERPRINT, [operator, ...hosts]), before);
    await must(operator, "sed -i.all '$d' .ssh/known_hosts");
    assert.match(
      await deploy(step("3."), 5),
      /^n3: Host key verification failed.*\nholdfast: .*stopped at n3/m,
    );
    await must(operator, "mv .ssh/known_hosts.all .ssh/known_hosts");
    assert.deepEqual(await onAll(FINGERPRINT), before.slice(1));
  });

  it("stops at a host that is not fit with that host's message, and goes on when it is run again", async () => {
    const [n1, n2, n3] = hosts as [Host, Host, Host];
    await must(n2, "useradd --uid 10077 squatter");
    const untouched = await must(n3, FINGERPRINT);
    assert.match(
      await deploy(step("3."), 5),
      /^n2: holdfast: .*uid 10077 belongs to squatter.*\nholdfast: .*stopped at n2/m,
    );
    assert.equal(await must(n3, FINGERPRINT), untouched);
    const first = await pids([n1]);
    await must(n2, "sed -i /^squatter:/d /etc/{passwd,shadow,group,gshadow}");
    assert.match(await deploy(), /^No change on n1\.$/m);
    assert.deepEqual(await pids([n1]), first);
    await must(operator, "holdfast status");
    const left =
      "ls /etc/ceph /root; stat -c %a /etc/ceph/*.keyring; find /run /var/cache -name 'holdfast-bundle*' -o -name holdfast.deb";
    assert.equal(await must(n2, left), "/etc/ceph:\nceph.client.n2.keyring\nceph.conf\n\n/root:\n600\n");
  });

  it("finds nothing to change then, and overwrites no edit unasked", async () => {
    const before = await onAll(FINGERPRINT);
    assert.match(await deploy(), /^n1, n2, n3: .* Nothing to change\.\n$/);
    assert.deepEqual(await onAll(FINGERPRINT), before);
    await must(hosts[1] as Host, "echo '# mine' >>/etc/holdfast/node.yaml");
    assert.match(await deploy("holdfast deploy --host n2", 5), /- # mine\n[^]*add --overwrite/);
    await must(hosts[1] as Host, "sed -i '$d' /etc/holdfast/node.yaml");
  });

  it("leads to a kernel's mount that keeps its open file through the death of the host with the virtual IP", async () => {
    await must(operator, step("4."), `${PASSWORD}\n`);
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

  it("replaces the dead host by an empty one and renews the certificates, and restarts no node", async () => {
    const n4 = await site().addHost("n4", "10.77.0.4");
    await prepare(n4);
    const before = await pids();
    const [replacing] = commandsOf("operating/operations", "Adding or replacing");
    await deploy(`holdfast init --refresh\n${replacing.replace("--replace n3", `--replace ${dead.name}`)}`);
    assert.deepEqual(await pids(), before);
    hosts.push(n4);
    const rows = await site().items<{ node: string; role: string; health: string }>("status");
    assert.deepEqual(
      rows.flatMap(({ node, role, health }) => (role === "learner" ? [] : `${node} ${health}`)),
      hosts.map(({ name }) => `${name} ok`),
    );
    for (const host of hosts)
      assert.equal(
        await must(host, "cat /etc/holdfast/tls/node.crt"),
        await must(operator, `cat holdfast-cluster/certs/${host.name}.crt`),
      );
    await assertNothingLost();
  });

  it("leaves a cluster in which a share can be added, under the mount", async () => {
    const [adding] = commandsOf("operating/shares", "Add a share");
    await must(operator, adding.replace(ADDRESSES.n1, (hosts[0] as Host).address));
    const dav = `curl -sSf --cacert holdfast-cluster/certs/ca.crt -u 'anna:${PASSWORD}' -X PUT -d new https://${VIRTUAL_IP}/Plans/file`;
    await must(operator, dav);
    await guest.must(["sh", "-c", `mkdir /plans; ${step("5.").replace("/demo /mnt", "/plans /plans")}`], {
      env: { PASSWD: PASSWORD },
    });
    assert.equal(await guest.must(["cat", "/plans/file"]), "new");
  });

  it("rejects the package of another build before a node stops, and upgrades with the right one, under the mount", async () => {
    const newer = join(site().network.directory, "newer");
    await must(
      operator,
      `mkdir ${newer}; cd ${newer}; dpkg-deb --raw-extract ${site().deb} tree
      echo newer >tree/usr/lib/holdfast/dist/src/build-id
      dpkg-deb -Znone --build tree .; apt install --yes --reinstall ./holdfast_*.deb`,
    );
    const before = await pids();
    assert.match(
      await deploy(step("3."), 5),
      /^n\d: the package has the build \w+, and .* is \S+newer\. Next/m,
    );
    assert.deepEqual(await pids(), before);
    await deploy(`cd ${newer}; ${commandsOf("operating/upgrades", "Rolling upgrade")[0]}`);
    await must(operator, "holdfast status");
    for (const { build } of await site().items<{ build: string }>("status")) assert.match(build, /\+newer$/);
    await assertNothingLost();
  });
});
