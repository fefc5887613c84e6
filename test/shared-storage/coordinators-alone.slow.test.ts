import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { connectKeys, type ResumeKeys } from "../../src/client/index.js";
import { ADDRESSES, NODE_NAMES } from "../lab/addresses.js";
import { BareHosts, must, shell } from "../lab/bare-hosts.js";
import { cephStorage } from "../lab/ceph.js";
import { step } from "../lab/deployment.js";
import type { Host } from "../lab/host.js";
import { joinNetwork } from "../lab/namespaces.js";
import { missingPrograms, STORAGE_PROGRAMS, VIRTUAL_IP_PROGRAMS } from "../lab/needs.js";
import { CHECKOUT, Network } from "../lab/network.js";
import { WITHIN_MS } from "../lab/processes.js";
import { until } from "../until.js";

const DIRECTORY = "/root/holdfast-cluster";
const PROGRAM = '#!/bin/sh\nexec node /usr/local/lib/holdfast/bin/holdfast.js "$@"';
const confirmed = (commands: string) => commands.replace("holdfast deploy", "$& --yes");
const OF_STORAGE = /storage|share|fence|mount|keepalived|virtual IP/i;

describe("a cluster of coordinators alone, by the manual's commands", function () {
  this.timeout(5 * WITHIN_MS);
  let network: Network | undefined;
  let ceph: ReturnType<typeof cephStorage>;
  let operator: Host;
  let hosts: Host[] = [];
  let keys: ResumeKeys | undefined;
  let epoch = 0;

  const read = (name: string) => readFileSync(operator.path(`${DIRECTORY}/${name}`), "utf8");
  const everything = (host: Host, commands: string) => must(host, `{ ${commands}\n} 2>&1`);
  const healthyStatus = () =>
    until("status is ok", 2 * WITHIN_MS, () => everything(operator, "holdfast status"), 500);

  before(async function () {
    const why = missingPrograms({ ...STORAGE_PROGRAMS.ceph, ...VIRTUAL_IP_PROGRAMS, systemctl: "systemd" });
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    network = await Network.create();
    const prefix = join(network.directory, "prefix");
    const bare = new BareHosts(network, prefix);
    mkdirSync(join(prefix, "lib", "holdfast"), { recursive: true });
    writeFileSync(join(prefix, "bin", "holdfast"), PROGRAM, { mode: 0o755 });
    network.binds.push([CHECKOUT, "/usr/local/lib/holdfast"]);
    ceph = cephStorage(network);
    operator = await bare.add("client", ADDRESSES.client);
    hosts = await Promise.all(NODE_NAMES.map((name) => bare.add(name, ADDRESSES[name])));
    joinNetwork(operator.pid);
  });
  afterEach(async function () {
    if (this.currentTest?.state !== "failed") return;
    console.log((await shell(operator, "holdfast status 2>&1")).stdout);
    for (const host of hosts) console.log((await shell(host, "tail -n 8 /var/lib/holdfast/log")).stdout);
  });
  after(async () => {
    keys?.close();
    await network?.close();
  });

  it("is installed on hosts without storage, and is healthy", async () => {
    const commands = step("Coordinators alone");
    assert.ok(`${step("1.")}\n${commands}`.split("\n").length <= 4, "more than four commands");
    const [init = "", deploy = ""] = commands.split("\n");
    await must(operator, init);
    assert.doesNotMatch(await everything(operator, confirmed(deploy)), OF_STORAGE);
    const remarks = (await healthyStatus()).split("\n").filter((line) => !/^(NODE|n\d) /.test(line));
    assert.doesNotMatch(remarks.join("\n"), OF_STORAGE);
    for (const host of hosts) assert.equal(await must(host, "ls /srv; ss -Hltn 'sport < :1024'"), "");
    assert.match(await must(operator, "holdfast upgrade"), /^All 3 nodes run /);
  });

  it("keeps a resume key", async () => {
    await must(operator, "holdfast certs user files-a --folder holdfast-cluster/certs");
    keys = connectKeys({
      nodes: hosts.map(({ address }) => `${address}:7401`),
      tls: { ca: read("certs/ca.crt"), cert: read("certs/files-a.crt"), key: read("certs/files-a.key") },
      server: "files-a",
      incarnation: 1,
    });
    const claimed = await keys.claim("session", Buffer.from("first"), { deadlineMs: WITHIN_MS });
    assert.equal(claimed.owner, "files-a");
    epoch = Number(claimed.epoch);
  });

  it("is changed from no directory of another cluster, from no old copy, and by no second run", async () => {
    const stops = async (commands: string, why: RegExp) => {
      const { code, stderr } = await shell(operator, commands);
      assert.match(stderr, why);
      assert.equal(code, 5);
    };
    const state = () =>
      Promise.all(hosts.map((host) => must(host, "cat /var/lib/holdfast/pid /etc/holdfast/checksums")));
    const before = await state();
    await must(operator, `mkdir staging; cd staging; ${step("Coordinators alone").split("\n")[0]}`);
    for (const command of ["deploy --yes", "add-host n4=10.77.0.4", "members remove n3"])
      await stops(`cd staging; holdfast ${command}`, /the default context is that of another/);
    await stops(
      "holdfast deploy --dir staging/holdfast-cluster --yes --overwrite --force",
      /another cluster has n1, n2, n3/,
    );
    const fromCopy = (edit: string) =>
      `rm -rf copy; cp -a ${DIRECTORY} copy; ${edit}; holdfast deploy --dir copy --yes --force`;
    await stops(fromCopy("echo 0123 >copy/.cluster-uid"), /n\d belongs to another cluster/);
    await stops(
      fromCopy("sed -i '/- name: n3/,+2d' copy/cluster.yaml"),
      /n3 is a member of the cluster, and .* lacks it/,
    );
    const other = "ssh root@10.77.0.3 flock /run/holdfast-deploy.lock sh -c \\'echo\\;cat\\'";
    const whileLocked = `coproc { ${other}; }; read -r <&"\${COPROC[0]}"; echo '  logLevel: warn' >>copy/cluster.yaml`;
    // bash would become its last command, and close the pipe that keeps the other run alive.
    await stops(`${fromCopy(whileLocked)} --host n1 || exit`, /another holdfast deploy is changing n3/);
    assert.deepEqual(await state(), before);
  });

  it("replaces a host that was uninstalled", async () => {
    const old = hosts[2] as Host;
    assert.doesNotMatch(await everything(old, "holdfast uninstall"), OF_STORAGE);
    await must(old, "rm -r /var/lib/holdfast");
    const said = await must(operator, `holdfast add-host n3=${old.address} --replace n3`);
    assert.doesNotMatch(
      await everything(operator, confirmed(said.match(/^ {2}.*/gm)?.join("\n") ?? "false")),
      OF_STORAGE,
    );
    assert.equal((await healthyStatus()).match(/^n\d .*\b(leader|follower)\b/gm)?.length, 3);
  });

  it("gets storage, a share, a fence and a virtual IP later, and the key stays with its owner", async () => {
    await ceph.start(await (network as Network).add("storage", ADDRESSES.storage));
    const page = readFileSync(join(CHECKOUT, "docs/operating/setting-up.md"), "utf8");
    const [whole, fields] = [...page.matchAll(/^```yaml\n(.*?)^```/gms)].map(
      ([, text = ""]) => parse(text) as Record<string, unknown>,
    );
    const virtualIp = { virtualIp: whole?.["virtualIp"], vrrp: whole?.["vrrp"] };
    const plan = { ...(parse(read("cluster.yaml")) as object), ...fields, ...virtualIp };
    writeFileSync(operator.path(`${DIRECTORY}/cluster.yaml`), stringify(plan));
    await must(operator, confirmed(step("3.")));
    await healthyStatus();
    await must(operator, step("4."), "secret\n");
    const put = `curl -sSf --cacert ${DIRECTORY}/certs/ca.crt -u anna:secret -X PUT -d saved https://10.77.0.10/demo/file; echo done`;
    await until("a client saves a file at the virtual IP", WITHIN_MS, () => must(operator, put), 200);
    for (const host of hosts) assert.equal(await must(host, "cat /srv/holdfast/demo/file"), "saved");
    const stored = await keys?.store("session", epoch, Buffer.from("second"), { deadlineMs: WITHIN_MS });
    assert.deepEqual([stored?.owner, stored?.epoch], ["files-a", epoch]);
  });
});
