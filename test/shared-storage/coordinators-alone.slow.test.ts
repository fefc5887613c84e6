import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { parse, parseDocument, stringify } from "yaml";
import { connectKeys, type ResumeKeys } from "../../src/client/index.js";
import { buildLeaders, hasOtherLanguages, PYTHON } from "../integration/leader-programs.js";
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

interface Listed {
  readonly items: { readonly waiters: unknown[] }[];
}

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

  it("keeps leaders in three languages over TLS, through a silent host and five rolling restarts", async function () {
    if (!hasOtherLanguages()) this.skip();
    const directory = mkdtempSync(join(tmpdir(), "holdfast-leaders-"));
    const programs: ChildProcess[] = [];
    try {
      await buildLeaders(directory);
      await must(operator, "holdfast certs user worker --folder holdfast-cluster/certs");
      const certificate = (name: string) => operator.path(`${DIRECTORY}/certs/${name}`);
      const env = {
        NODES: hosts.map(({ address }) => `${address}:7401`).join(),
        HOLDFAST_TLS_CA: certificate("ca.crt"),
        HOLDFAST_TLS_CERT: certificate("worker.crt"),
        HOLDFAST_TLS_KEY: certificate("worker.key"),
        HOLDFAST_TLS_NAME: "nodes.holdfast.internal",
        PYTHONPATH: join(directory, "stubs"),
      };
      const commands = {
        go: [join(directory, "leader")],
        python: [PYTHON, join(directory, "examples/leader.py")],
        script: [process.execPath, join(CHECKOUT, "examples/leader.mjs")],
      };
      const lines: string[] = [];
      const waiters = async () =>
        (JSON.parse(await must(operator, "holdfast locks -o json")) as Listed).items[0]?.waiters.length;
      const order = ["go", "python", "script", "go", "python"] as const;
      for (const [i, name] of order.entries()) {
        const [program = "", ...args] = commands[name];
        const child = spawn(program, [...args, `${name}-${i}`], {
          env,
          stdio: ["ignore", "pipe", "inherit"],
        });
        createInterface(child.stdout).on("line", (line) => line !== lines.at(-1) && lines.push(line));
        programs.push(child);
        await until(`${name} has its place`, WITHIN_MS, async () => (await waiters()) === i);
      }
      const plan = read("cluster.yaml");
      const pids = () => Promise.all(hosts.map((host) => must(host, "cat /var/lib/holdfast/pid")));
      const roll = async (delayMs: number | null) => {
        const before = await pids();
        const edited = parseDocument(plan);
        if (delayMs !== null) edited.setIn(["settings", "options", "loopDelayDegradedMs"], delayMs);
        writeFileSync(
          operator.path(`${DIRECTORY}/cluster.yaml`),
          delayMs === null ? plan : edited.toString(),
        );
        await must(operator, "holdfast deploy --yes");
        assert.ok((await pids()).every((pid, i) => pid !== before[i]));
      };
      const fallSilent = async (host: Host) => {
        await host.cable("down");
        // Longer than the lock's timeout: a leader that stays with this host would lose it.
        await sleep(11_000);
        await host.cable("up");
        await healthyStatus();
      };
      // Go and Python begin at the first node. Each language leads through a rolling restart, and waits through others.
      const rounds = [
        () => fallSilent(hosts[0] as Host).then(() => roll(5_001)),
        () => roll(5_002).then(() => roll(5_003)),
        () => roll(5_004),
        () => roll(null),
      ];
      for (const [turn, round] of rounds.entries()) {
        await round();
        await until("all others wait", WITHIN_MS, async () => (await waiters()) === order.length - 1 - turn);
        assert.equal(lines.length, turn + 1, lines.join());
        assert.equal(programs.filter(({ exitCode }) => exitCode === null).length, order.length - turn);
        await must(operator, "holdfast transfer --lock leader");
        await until("the next one leads", WITHIN_MS, () => lines.length === turn + 2);
      }
      assert.deepEqual(
        lines.map((line) => line.split(" ")[0]),
        order.map((name, i) => `${name}-${i}`),
      );
    } finally {
      for (const program of programs) program.kill("SIGKILL");
      rmSync(directory, { recursive: true, force: true });
    }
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
