import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { connect } from "node:tls";
import { build } from "../../src/runtime/version.js";
import { NFS_PORT, VIRTUAL_IP, VIRTUAL_IPS } from "../lab/addresses.js";
import { must, shell } from "../lab/bare-hosts.js";
import { MOUNT } from "../lab/deployment.js";
import type { Host } from "../lab/host.js";
import { useDeployment } from "../lab/mocha.js";
import { WITHIN_MS } from "../lab/processes.js";
import { SSH_PROGRAMS, startSshd } from "../lab/sshd.js";
import { buildDeb, releaseDeb } from "../package/deb.js";
import { until } from "../until.js";
import { grpcOf } from "./failures.js";
import { allWrite, assertStands, davClient, libraryClient, nfsClient, smbClient, Writer } from "./writers.js";

/** All hosts and the storage share this machine's cores. A lease of a second would get live hosts fenced. */
const SLOW_MACHINE = { leaseMs: 6_000, tickMs: 50, readyTimeoutMs: 5_000, loopDelayDegradedMs: 5_000 };
const PACE_MS = 300;
const ADDRESSES = VIRTUAL_IPS.slice(0, 3);
const SUDOER = `useradd --create-home --home-dir /srv/deployer --password '*' deployer
  echo 'deployer ALL=(root) NOPASSWD: ALL' >/etc/sudoers.d/deployer`;

describe("holdfast deploy on a cluster of the latest release, under writing clients of all protocols", function () {
  this.timeout(10 * WITHIN_MS);
  const site = useDeployment({ storage: "ceph", makeDeb: releaseDeb }, { ...SSH_PROGRAMS, nft: "nftables" });
  const writers: Writer[] = [];
  let granted: unknown;

  after(() => Promise.allSettled(writers.map((writer) => writer.stop())));

  const pids = () => Promise.all(site().hosts.map((host) => must(host, "cat /var/lib/holdfast/pid")));

  /** Each lock, with the handle that it belongs to. */
  async function locks(): Promise<string[]> {
    const items = await site().items<Record<string, unknown>>("locks");
    return items.map(({ file, handle }) => `${String(file)} ${String(handle)}`).sort();
  }

  /** Returns what `deploy` has printed. */
  async function deploy(flags = ""): Promise<string> {
    for (const writer of writers) writer.longestMs = 0;
    const { code, stdout } = await shell(site().operator, `holdfast deploy --yes ${flags} 2>&1`);
    if (process.env["VERBOSE"]) console.log(stdout);
    assert.equal(code, 0, stdout);
    await allWrite(writers);
    for (const writer of writers) writer.assertWorks();
    assert.deepEqual(await locks(), granted);
    const [slowest] = writers.toSorted((a, b) => b.longestMs - a.longestMs);
    console.log(`      longest wait: ${Math.round(slowest?.longestMs ?? 0)} ms (${slowest?.client.name})`);
    return stdout;
  }

  it("begins with that release, set up by hand", async () => {
    const { hosts, operator } = site();
    await site().setUp({
      virtualIp: ADDRESSES,
      "ports.nfs": NFS_PORT,
      "settings.shares.0.nfs": "10.77.0.0/24=user:anna",
      "settings.options": SLOW_MACHINE,
    });
    for (const host of hosts) await startSshd(site(), host);
    for (const row of await site().items<{ build: string }>("status")) assert.notEqual(row.build, build);
    // With modes, the files that exist belong to the uid that they have on the storage.
    await must(operator, "holdfast users ids anna 10077:10077");
    const { tls } = site();
    const clients = [davClient("dav/file", String(tls.ca), VIRTUAL_IP)];
    for (const [i, address] of ADDRESSES.entries())
      clients.push(await smbClient(`smb-${i}`, address), await nfsClient(`nfs-${i}`, address));
    for (const client of clients) await client.lock();
    const libraries = await Promise.all(
      hosts.map((host) => libraryClient(`library-${host.name}`, grpcOf(host), tls)),
    );
    writers.push(...[...clients, ...libraries].map((client) => new Writer(client, PACE_MS)));
    await allWrite(writers);
    const all = await locks();
    // The WebDAV client's writes would fail without its lock.
    assert.ok(new Set(all).size >= writers.length - 1, all.join("\n"));
    granted = all;
  });

  it("upgrades", async () => {
    const directory = join(site().network.directory, "newer");
    mkdirSync(directory);
    const deb = await buildDeb(directory);
    await must(site().operator, `apt install --yes --reinstall ${deb}; ln -sf ${deb} .`);
    await deploy();
    for (const row of await site().items<{ build: string }>("status")) assert.equal(row.build, build);
  });

  it("turns on modes", async () => {
    site().editPlan({ "settings.shares.0.modes": true });
    assert.match(await deploy(), /\+ +modes: true/);
    const isMarked = () => must(site().hosts[0] as Host, `ls ${MOUNT}/demo/.holdfast/protected-by-modes`);
    await until("the tree is marked", WITHIN_MS, isMarked, 500);
    await allWrite(writers);
  });

  it("renews certificates that are about to expire, without a restart, as a user with sudo", async () => {
    const { hosts, operator } = site();
    const before = await pids();
    for (const host of hosts) {
      await must(host, SUDOER);
      await must(
        operator,
        `holdfast certs node ${host.name} ${host.address} ${ADDRESSES.join(" ")} --days 2 --folder holdfast-cluster/certs`,
      );
      await must(
        host,
        "cat >/etc/holdfast/tls/node.crt",
        await must(operator, `cat holdfast-cluster/certs/${host.name}.crt`),
      );
      await must(
        host,
        "sed -i '/node.crt$/d' /etc/holdfast/checksums; sha256sum /etc/holdfast/tls/node.crt >>/etc/holdfast/checksums",
      );
    }
    const allHave = (fits: (days: number) => boolean) => async () =>
      (await site().items<{ certificateDaysLeft: number }>("status")).every((row) =>
        fits(row.certificateDaysLeft),
      );
    const [areShort, areLong] = [allHave((days) => days < 3), allHave((days) => days > 300)];
    await until("all nodes use the short certificates", WITHIN_MS, areShort, 1_000);
    assert.equal((await deploy("--ssh-user deployer")).match(/^n\d: renew the certificate/gm)?.length, 3);
    await until("all nodes use the renewed certificates", WITHIN_MS, areLong, 1_000);
    const hasRenewed = async () => {
      const socket = connect({ host: VIRTUAL_IP, port: 443, ca: String(site().tls.ca) });
      await once(socket, "secureConnect");
      const { validTo } = new X509Certificate(socket.getPeerCertificate().raw);
      socket.destroy();
      return Date.parse(validTo) - Date.now() > 300 * 86_400_000;
    };
    await until("WebDAV shows the new certificate", 2 * WITHIN_MS, hasRenewed, 1_000);
    assert.deepEqual(await pids(), before);
  });

  it("goes through a longer lease, which a node gets only once others have it", async () => {
    site().editPlan({ "settings.options": { ...SLOW_MACHINE, leaseMs: 7_000 } });
    await deploy();
    await site().untilHealthy();
  });

  it("changes the VRRP router id, without a restart", async () => {
    const before = await pids();
    site().editPlan({ "vrrp.id": 99 });
    assert.match(await deploy(), /^n\d: stop keepalived on n\d, n\d/m);
    await site().untilHealthy();
    assert.deepEqual(await pids(), before);
  });

  it("tunes the storage, and fetches a missing key of the fence from the machine that is named", async () => {
    const [n1, n2] = site().hosts as [Host, Host];
    await must(
      n1,
      "cp /etc/holdfast/fence.keyring .; rm /etc/holdfast/fence.keyring /etc/ceph/ceph.client.admin.keyring",
    );
    const said = await deploy(`--host n1 --ceph-admin root@${n2.address}`);
    assert.match(said, /admin key is used on root@10\.77\.0\.2,/);
    // Ceph prints the caps of a key only when it has not just created it.
    const keyIn = (file: string) => must(n1, `grep -w key ${file}`);
    assert.equal(await keyIn("/etc/holdfast/fence.keyring"), await keyIn("fence.keyring"));
    assert.match(await deploy("--host n2 --tune-storage"), /ceph config set mon /);
    assert.match(await must(n2, "ceph config dump"), /^ *mon +advanced +mon_election_timeout /m);
  });

  it("has lost no acknowledged write", async () => {
    await Promise.all(writers.map((writer) => writer.stop()));
    await assertStands(writers, grpcOf(site().hosts[0] as Host), "an acknowledged write is lost", site().tls);
    await Promise.all(writers.map(({ client }) => client.close()));
  });
});
