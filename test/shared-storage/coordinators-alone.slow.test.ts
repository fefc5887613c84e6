import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { parse, stringify } from "yaml";
import { connectKeys, type ResumeKeys } from "../../src/client/index.js";
import { buildLeaders, hasOtherLanguages, PYTHON } from "../integration/leader-programs.js";
import { stepsOf } from "../integration/terminal.js";
import { ADDRESSES } from "../lab/addresses.js";
import { must } from "../lab/bare-hosts.js";
import { cephStorage } from "../lab/ceph.js";
import { step } from "../lab/deployment.js";
import type { Host } from "../lab/host.js";
import { STORAGE_PROGRAMS, VIRTUAL_IP_PROGRAMS } from "../lab/needs.js";
import { CHECKOUT } from "../lab/network.js";
import { WITHIN_MS } from "../lab/processes.js";
import { repeats, SOAK } from "../soak.js";
import { until } from "../until.js";
import { DIRECTORY, everything, useSystemdSite } from "./systemd-site.js";

const confirmed = (commands: string) => commands.replace("holdfast deploy", "$& --yes");
const OF_STORAGE = /storage|share|fence|mount|keepalived|virtual IP/i;
const STORAGE_PACKAGES = ["ceph-common", "ceph-fuse", "fuse3", "keepalived", "nftables"];
const CEPH_ADMIN = ["/etc/ceph/ceph.conf", "/etc/ceph/ceph.client.admin.keyring"];
const BUILD_ID = "/usr/lib/holdfast/dist/src/build-id";
const COPY = "rm -rf copy; cp -a holdfast-cluster copy";
const LEASE_CHANGES = repeats(3, 5);
const BACKUPS = "/var/lib/holdfast-backup";

interface Listed {
  readonly items: { readonly waiters: unknown[] }[];
}

describe("a cluster of coordinators alone under systemd, by the manual's commands", function () {
  this.timeout(5 * WITHIN_MS);
  const needs = { ...STORAGE_PROGRAMS.ceph, ...VIRTUAL_IP_PROGRAMS, nft: "nftables" };
  const site = useSystemdSite(4, STORAGE_PACKAGES, needs);
  let operator: Host;
  let hosts: [Host, Host, Host];
  let keys: ResumeKeys | undefined;
  let epoch = 0;

  before(() => {
    operator = site.lab.operator;
    hosts = [site.host(1), site.host(2), site.host(3)];
  });
  after(() => keys?.close());

  const shows = (expected: string) =>
    until(`status shows "${expected}"`, WITHIN_MS, async () => {
      const status = await must(operator, "holdfast status -o json || true");
      return [...new Set(status.match(/BACKUP_\w+/g))].join() === expected;
    });

  it("is installed on hosts without storage, and is healthy", async () => {
    const commands = step("Coordinators alone");
    assert.ok(`${step("1.")}\n${commands}`.split("\n").length <= 4, "more than four commands");
    const [init = "", deploy = ""] = commands.split("\n");
    await site.installPackage();
    await must(operator, init);
    assert.doesNotMatch(await everything(operator, confirmed(deploy)), OF_STORAGE);
    const remarks = (await site.healthyStatus()).split("\n").filter((line) => !/^(NODE|n\d) /.test(line));
    assert.doesNotMatch(remarks.join("\n"), OF_STORAGE);
    for (const host of hosts)
      assert.equal(await must(host, "ls /srv; ss -Hltn 'sport < :1024 and sport != :22'"), "");
    const page = readFileSync(join(CHECKOUT, "docs/operating/coordinators.md"), "utf8");
    const [first, second, lock = assert.fail("the page takes no lock")] = stepsOf(page);
    assert.deepEqual([first?.command, second?.command], [init, deploy]);
    assert.equal((await must(operator, lock.command)).trim(), lock.output.join("\n"));
    assert.match(await must(operator, "holdfast upgrade"), /^All 3 nodes run /);
  });

  it("warns of a host whose backup has never run", async () => {
    const [n1] = hosts;
    await must(
      n1,
      `systemctl stop holdfast-backup.timer holdfast-backup
      touch --no-create --date='4 hours ago' /var/lib/holdfast/backup-result`,
    );
    await shows("BACKUP_OVERDUE");
    await must(n1, "systemctl start holdfast-backup holdfast-backup.timer");
    await shows("");
  });

  it("saves a snapshot by a run that begins before its node listens", async () => {
    const late = "/run/systemd/system/holdfast.service.d";
    const result = await must(
      hosts[1],
      `mkdir ${late}; systemctl cat holdfast | sed -n 's|^ExecStart=\\(.*\\)|[Service]\\nExecStart=\\nExecStart=/bin/sh -c "sleep 3; exec \\1"|p' >${late}/late.conf
      test -s ${late}/late.conf; systemctl daemon-reload; systemctl restart holdfast; rm -r ${late}
      systemctl restart holdfast-backup || true; systemctl daemon-reload; cat /var/lib/holdfast/backup-result`,
    );
    assert.equal(result.trim(), "success");
    await site.healthyStatus();
  });

  it(`keeps leaders in three languages over TLS, through a silent host and ${LEASE_CHANGES} changes of the lease, which cause no failover`, async function () {
    if (!hasOtherLanguages()) this.skip();
    const directory = mkdtempSync(join(tmpdir(), "holdfast-leaders-"));
    const programs: ChildProcess[] = [];
    try {
      await buildLeaders(directory);
      await must(operator, "holdfast certs user worker --folder holdfast-cluster/certs");
      const certificate = (name: string) => operator.path(`${DIRECTORY}/certs/${name}`);
      const env = {
        HOLDFAST_ENDPOINTS: hosts.map(({ address }) => `${address}:7401`).join(),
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
      const order = (["go", "python", "script", "go", "python"] as const).slice(0, repeats(4, 5));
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
      const fallSilent = async (host: Host) => {
        await host.cable("down");
        // Longer than the lock's timeout: a leader that stays with this host would lose it.
        await sleep(11_000);
        await host.cable("up");
        assert.notEqual(await site.lapses(), "");
        await site.healthyStatus();
      };
      // Go and Python begin at the first node. Each language leads through a rolling restart, and waits through others.
      const rounds = [
        () => fallSilent(hosts[0] as Host).then(() => site.changeLease(3_000)),
        () => site.changeLease(5_000),
        () => site.changeLease(undefined),
        ...(SOAK ? [() => site.changeLease(2_000).then(() => site.changeLease(undefined))] : []),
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
      await rm(directory, { recursive: true, force: true });
    }
  });

  it("keeps a resume key", async () => {
    await must(operator, "holdfast certs user files-a --folder holdfast-cluster/certs");
    keys = connectKeys({
      nodes: hosts.map(({ address }) => `${address}:7401`),
      tls: {
        ca: site.read("certs/ca.crt"),
        cert: site.read("certs/files-a.crt"),
        key: site.read("certs/files-a.key"),
      },
      server: "files-a",
      incarnation: 1,
    });
    const claimed = await keys.claim("session", Buffer.from("first"), { deadlineMs: WITHIN_MS });
    assert.equal(claimed.owner, "files-a");
    epoch = Number(claimed.epoch);
  });

  it("is changed from another cluster's directory, or an old copy, only with the flag for that finding", async () => {
    const before = await site.fingerprint();
    await must(operator, `mkdir staging; cd staging; ${step("Coordinators alone").split("\n")[0]}`);
    for (const command of ["deploy --yes --force", "add-host n4=10.77.0.4", "members remove n3", "upgrade"])
      await site.stops(`cd staging; holdfast ${command}`, /the default context is that of another/);
    const onlyN4 =
      "sed -i '/- name: n[23]/,+2d; s/name: n1/name: n4/; s/10.77.0.1/10.77.0.4/' copy/cluster.yaml";
    const findings: Record<string, [edit: string, stops: RegExp, goesOn: RegExp]> = {
      "--replace-ca": [
        "rm -r copy; cp -a staging/holdfast-cluster copy; cp holdfast-cluster/cluster.yaml copy",
        /another cluster has n1, n2, n3/,
        /install the bundle with another CA, without a restart/,
      ],
      "--adopt": ["echo 0123 >copy/.cluster-uid", /n\d belongs to another cluster/, /Nothing to change/],
      "--ignore-member n3": [
        "sed -i '/- name: n3/,+2d' copy/cluster.yaml",
        /n3 is a member of the cluster, and .* lacks it/,
        /^On n\d/m,
      ],
      "--new-cluster": [onlyN4, /deploy would start a new cluster/, /^On n4 .*\n {2}install holdfast_/m],
    };
    for (const [flag, [edit, stops, goesOn]] of Object.entries(findings)) {
      const others = Object.keys(findings).filter((other) => other !== flag);
      await must(operator, `${COPY}; ${edit}`);
      await site.stops(`holdfast deploy --dir copy --yes --force --overwrite ${others.join(" ")}`, stops);
      assert.match(await must(operator, `holdfast deploy --dir copy --dry-run ${flag}`), goesOn);
    }
    assert.deepEqual(await site.fingerprint(), before);
  });

  it("names what blocks an upgrade, and a setting that the new build rejects, before any node stops", async () => {
    const n3 = hosts[2];
    const before = await site.fingerprint();
    await must(operator, `cp ${BUILD_ID} id; echo newer >${BUILD_ID}`);
    await must(
      n3,
      "systemd-run --unit=nightly holdfast lock nightly -- sh -c 'echo >/run/held; sleep infinity'",
    );
    await until("the job runs", WITHIN_MS, () => must(n3, "cat /run/held"), 200);
    await site.stops("holdfast deploy --yes", /on n3, process \d+ \(holdfast.js lock\).* blocks its upgrade/);
    await must(n3, "systemctl stop nightly");
    assert.match(await must(operator, "holdfast deploy --dry-run"), /install holdfast_\S+ over /);
    await must(n3, "echo 'nfs: { listen: 10.77.0.3:2049, delegations: all }' >>/etc/holdfast/node.yaml");
    await site.stops(
      "holdfast deploy --yes",
      /n3 would not start with Holdfast \S+newer: nfs.delegations is "all"/,
    );
    await must(n3, "sed -i '$d' /etc/holdfast/node.yaml");
    await must(operator, `cp id ${BUILD_ID}`);
    assert.deepEqual(await site.fingerprint(), before);
  });

  it("saves a snapshot by its timer that can be restored, and warns of a backup that has failed or is overdue", async () => {
    const [n1] = hosts;
    const soon = "/run/systemd/system/holdfast-backup.timer.d";
    // Earlier snapshots, as of a full hour, may be from before the key.
    await must(
      n1,
      `systemctl is-enabled holdfast-backup.timer; systemctl is-active holdfast-backup.timer; mkdir ${soon}
      systemctl stop holdfast-backup.timer holdfast-backup; rm ${BACKUPS}/*.snapshot
      printf '[Timer]\\nOnActiveSec=1\\nRandomizedDelaySec=0\\nAccuracySec=1ms\\n' >${soon}/soon.conf
      systemctl daemon-reload; systemctl restart holdfast-backup.timer`,
    );
    const newest = await until(
      "a snapshot is saved",
      WITHIN_MS,
      () => must(n1, `ls ${BACKUPS}/*.snapshot | tail -n 1`),
      200,
    );
    const restored = await must(
      n1,
      `rm -r ${soon}; systemctl daemon-reload; systemctl stop holdfast-backup.timer
      sed 's|^data: .*|data: /root/restored|; s/10\\.77\\.0\\./10.77.0.10/' /etc/holdfast/node.yaml >/etc/holdfast/restored.yaml
      holdfast snapshot restore ${newest.trim()} --config /etc/holdfast/restored.yaml --yes`,
    );
    assert.match(restored, /^n1 has cluster holdfast as of .* 1 key$/m);
    await must(
      n1,
      "echo HOLDFAST_TLS_KEY=/lost >/etc/holdfast/backup.env; systemctl start --no-block holdfast-backup",
    );
    await shows("BACKUP_FAILED");
    await must(n1, "touch --date='4 hours ago' /var/lib/holdfast/backup-result");
    await shows("BACKUP_OVERDUE");
    await must(n1, "rm /etc/holdfast/backup.env; systemctl restart holdfast-backup holdfast-backup.timer");
    await shows("");
  });

  it("prints the journal of a node that keeps restarting, at each run, and touches no other", async () => {
    const before = await site.pids();
    // The port of sshd.
    site.editPlan({ "ports.console": 22 });
    const said = await site.stops("holdfast deploy --yes", /n\d keeps restarting/);
    const journal = /^(n\d): .*:22\b[^]*^\1: holdfast.service: Main process exited/m;
    const [, name] = journal.exec(said) ?? assert.fail(said);
    await site.stops("holdfast deploy --yes", journal);
    assert.deepEqual(await site.restartedSince(before), [name]);
    site.editPlan({ "ports.console": 7801 });
  });

  it("is changed by one run at a time, which heals that node", async () => {
    const before = await site.pids();
    // The first run is held in its first step, so the second meets it however slow the machine is.
    const both = `${COPY}; echo '  logLevel: warn' >>copy/cluster.yaml
      holdfast deploy --yes >first 2>&1 &
      until grep -qs '^n[0-9]: install' first; do kill -0 $! || { cat first >&2; exit 1; }; sleep 0.05; done
      kill -STOP $!; holdfast deploy --yes --dir copy --host n3 || code=$?
      kill -CONT $!; wait $! || { cat first >&2; exit 1; }; exit \${code-0}`;
    await site.stops(both, /another holdfast deploy is changing n\d/);
    await site.healthyStatus();
    assert.equal((await site.restartedSince(before)).length, 1);
  });

  it("stops no voter that the majority needs, by the cluster's own list and also with --force", async () => {
    const before = await site.fingerprint();
    await must(operator, `holdfast leader move --to n1 || true; holdfast members demote n3`);
    await must(operator, `${COPY}; echo '  logLevel: warn' >>copy/cluster.yaml`);
    await site.stops(
      "holdfast deploy --dir copy --host n2 --yes --force",
      /without n2, only 1 of the voters n1, n2 would work/,
    );
    assert.deepEqual(await site.fingerprint(), before);
  });

  it("replaces a host that was uninstalled, and gives it its vote before the others restart for a setting", async () => {
    const old = hosts[2];
    assert.doesNotMatch(await everything(old, "holdfast uninstall"), OF_STORAGE);
    await must(old, "rm -r /var/lib/holdfast");
    site.editPlan({ "settings.logLevel": "warn" });
    await must(operator, `holdfast add-host n3=${old.address} --replace n3`);
    const said = await everything(operator, "holdfast deploy --yes");
    assert.doesNotMatch(said, OF_STORAGE);
    assert.match(
      said,
      /^n3: .*start the node\n[^]*^n[12]: .*restart the node\n[^]*^n[12]: .*restart the node\n/m,
    );
    assert.equal((await site.healthyStatus()).match(/^n\d .*\b(leader|follower)\b/gm)?.length, 3);
  });

  it("gets storage, a share, a fence and a virtual IP later, and the key stays with its owner", async () => {
    const { network } = site.lab;
    const ceph = cephStorage(network);
    const server = await network.add("storage", ADDRESSES.storage);
    await ceph.start(server);
    await must(operator, "tar -x -C /", await server.must(["tar", "-c", ...CEPH_ADMIN]));
    const page = readFileSync(join(CHECKOUT, "docs/operating/setting-up.md"), "utf8");
    const [whole, fields] = [...page.matchAll(/^```yaml\n(.*?)^```/gms)].map(
      ([, text = ""]) => parse(text) as Record<string, unknown>,
    );
    const virtualIp = { virtualIp: whole?.["virtualIp"], vrrp: whole?.["vrrp"] };
    const plan = { ...(parse(site.read("cluster.yaml")) as object), ...fields, ...virtualIp };
    writeFileSync(operator.path(`${DIRECTORY}/cluster.yaml`), stringify(plan));
    await must(operator, confirmed(step("3.")));
    await site.healthyStatus();
    await must(operator, step("4."), "secret\n");
    const put = `curl -sSf --cacert ${DIRECTORY}/certs/ca.crt -u anna:secret -X PUT -d saved https://10.77.0.10/demo/file; echo done`;
    await until("a client saves a file at the virtual IP", WITHIN_MS, () => must(operator, put), 200);
    for (const host of hosts) assert.equal(await must(host, "cat /srv/holdfast/demo/file"), "saved");
    const stored = await keys?.store("session", epoch, Buffer.from("second"), { deadlineMs: WITHIN_MS });
    assert.deepEqual([stored?.owner, stored?.epoch], ["files-a", epoch]);
  });
});
