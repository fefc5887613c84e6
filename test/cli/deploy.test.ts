import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { stringify } from "yaml";
import { makeContext } from "../../src/cli/context.js";
import { configOf, ETC } from "../../src/cli/deploy/bundle.js";
import { ClusterDirectory } from "../../src/cli/deploy/cluster-directory.js";
import type { InstallPreview } from "../../src/cli/deploy/install.js";
import { clusterUidOf, requireListed } from "../../src/cli/deploy/identity.js";
import { keepalivedConf, withPeersOf } from "../../src/cli/deploy/keepalived.js";
import { type Plan, type PlannedHost, STANDARD_PORTS } from "../../src/cli/deploy/plan.js";
import { needsRestart } from "../../src/cli/deploy/restart.js";
import { CephAdmin } from "../../src/cli/deploy/rollout/ceph-admin.js";
import { deploy } from "../../src/cli/deploy/rollout/deploy.js";
import { checkHosts } from "../../src/cli/deploy/rollout/host-checks.js";
import { roll, type Row } from "../../src/cli/deploy/rollout/roll.js";
import { installBundle, writeFile } from "../../src/cli/deploy/rollout/scripts.js";
import { localShell, sshShell, word } from "../../src/cli/deploy/rollout/shell.js";
import type { Facts, Member } from "../../src/cli/deploy/rollout/survey.js";
import { type Target, type Visit, visitsOf } from "../../src/cli/deploy/rollout/visits.js";
import { Authority } from "../../src/cli/certs/authority.js";
import { checkConfig } from "../../src/node/config.js";
import { condition, type ConditionCode } from "../../src/wire/conditions.js";
import { OLDEST_LEVEL } from "../../src/wire/oldest-version.js";

const [OLD, NEW] = ["0.9.0+aaaa", "0.10.0+bbbb"];
const hostAt = (i: number): PlannedHost => ({
  name: `n${i}`,
  address: `192.0.2.${i}`,
  raftId: i,
  join: i > 3,
});
const PLAN: Plan = {
  name: "office",
  hosts: [1, 2, 3, 4].map(hostAt),
  lastRaftId: 4,
  storage: "ceph",
  mount: "/srv/holdfast",
  uid: 10_077,
  virtualIp: "192.0.2.10",
  ports: STANDARD_PORTS,
  settings: {
    shares: [{ name: "demo", path: "/srv/holdfast/demo" }],
    fence: { ceph: { keyring: `${ETC}/fence.keyring` } },
  },
};
const RUNNING: Facts = {
  build: NEW,
  isPackaged: true,
  architecture: "amd64",
  missing: [],
  user: "holdfast",
  isRunning: true,
  config: null,
  configProblem: "",
  ca: "ours",
  hasData: true,
  blockers: [],
  keepalivedConf: "",
  isMounted: true,
  isInFstab: true,
  hasCephConf: true,
  hasCephKey: true,
  hasFenceKey: true,
};
const EMPTY: Facts = {
  ...RUNNING,
  ...{
    build: "",
    isPackaged: false,
    user: "",
    isRunning: false,
    ca: "",
    hasData: false,
    isMounted: false,
    isInFstab: false,
  },
  ...{
    hasCephConf: false,
    hasCephKey: false,
    hasFenceKey: false,
    missing: ["keepalived", "iproute2", "ceph-fuse"],
  },
};
const SAME: InstallPreview = {
  changes: [],
  files: [],
  differences: [],
  restartsNode: false,
  needsOverwrite: false,
};
const writes = (name: string, restartsNode = false) => ({
  ...SAME,
  changes: [name],
  files: [`${ETC}/${name}`],
  restartsNode,
});
const SETTING = writes("node.yaml", true);
const HEALTHY = { isLeader: false, isLearner: false, isHealthy: true, needsRestart: false };

/** n1 leads. */
function target(i: number, facts: Partial<Facts> = {}, more: Partial<Target> = {}, plan = PLAN): Target {
  const host = hostAt(i);
  return {
    host,
    config: checkConfig(configOf(plan, host), ETC),
    facts: { ...RUNNING, ...facts },
    node: { ...HEALTHY, isLeader: i === 1 },
    bundleHasFenceKey: false,
    needsCertificate: false,
    changesVrrp: false,
    mustRegisterLease: false,
    hasOtherCa: false,
    withPeers: "",
    ...more,
  };
}
const three = (facts: Partial<Facts>, more: Partial<Target> = {}, plan = PLAN) =>
  [1, 2, 3].map((i) => target(i, facts, more, plan));

describe("the plan of holdfast deploy", () => {
  /** A visit that waits for the cluster's health ends with `!`. */
  const planOf = (targets: Target[], plan = PLAN) =>
    visitsOf(plan, targets, NEW).map(
      ({ target: { host }, steps, isRolling }) =>
        `${host.name} ${steps.map(({ kind }) => kind).join(" ")}${isRolling ? "!" : ""}`,
    );

  it("gives an empty host all that it needs, and nothing else", () => {
    assert.deepEqual(planOf([target(1, EMPTY)]), [
      "n1 package programs cephConf cephKey fstab mount fenceKey install",
    ]);
    assert.deepEqual(visitsOf(PLAN, [target(1, EMPTY)], NEW)[0]?.steps[1], {
      kind: "programs",
      packages: ["keepalived", "ceph-fuse"],
    });
    const alone: Plan = { ...PLAN, storage: "none", virtualIp: undefined, settings: {} };
    assert.deepEqual(planOf([target(1, EMPTY, {}, alone)], alone), ["n1 package install"]);
  });

  it("leaves a mount of the operator's as it is, and mounts one that is only in /etc/fstab", () => {
    const stopped = { ...EMPTY, build: NEW, missing: ["ceph-fuse"], hasFenceKey: true };
    assert.deepEqual(planOf([target(1, { ...stopped, isMounted: true })]), ["n1 install"]);
    assert.deepEqual(planOf([target(1, { ...stopped, isInFstab: true })]), ["n1 mount install"]);
  });

  it("visits only the hosts that differ, an unhealthy one first and the leader last", () => {
    assert.deepEqual(planOf(three({}, { preview: SAME })), []);
    assert.deepEqual(planOf(three({}, { preview: SETTING })), ["n2 install!", "n3 install!", "n1 install!"]);
    const sick = target(3, {}, { preview: SETTING, node: { ...HEALTHY, isHealthy: false } });
    assert.deepEqual(planOf([target(1, {}, { preview: SAME }), target(2, {}, { preview: SETTING }), sick]), [
      "n3 install!",
      "n2 install!",
    ]);
  });

  it("upgrades all nodes before any gets a setting, after a stopped one and a new one", () => {
    const targets = [
      target(4, EMPTY),
      target(1, { build: OLD }),
      target(2, { build: OLD }),
      target(3, { build: OLD, isRunning: false }),
    ];
    assert.deepEqual(
      planOf(targets).map((line) => line.replace(/ programs.*/, "")),
      ["n3 package install", "n4 package", "n2 package!", "n1 package!", "n2 install!", "n1 install!"],
    );
  });

  it("gives the running hosts only their VRRP peers before a new host, unless they would not hear it", () => {
    const brief = (more: Partial<Target>) =>
      planOf([target(1, {}, more), target(4, EMPTY)]).map((line) => line.replace(/ programs.*/, ""));
    assert.deepEqual(brief({ preview: SETTING, withPeers: "n4" }), ["n1 peers", "n4 package", "n1 install!"]);
    assert.deepEqual(brief({ preview: writes("keepalived.conf"), changesVrrp: true }), [
      "n1 install",
      "n4 package",
    ]);
    const confOf = (plan: Plan) => keepalivedConf({ ...plan, vrrp: { unicast: true } }, hostAt(1), "/data");
    const fewer = confOf({ ...PLAN, hosts: [1, 2].map(hostAt) });
    assert.equal(withPeersOf(fewer, confOf({ ...PLAN, virtualIp: "192.0.2.11" })), confOf(PLAN));
  });

  it("has the nodes register their leases before any gets a shorter one", () => {
    const targets = [1, 2].map((i) => target(i, {}, { preview: SETTING, mustRegisterLease: true }));
    assert.deepEqual(planOf(targets), [
      "n2 registerLease!",
      "n1 registerLease!",
      "n2 install!",
      "n1 install!",
    ]);
  });

  it("renews a certificate whatever the cluster's health", () => {
    assert.deepEqual(planOf([target(2, {}, { preview: SAME, needsCertificate: true })]), [
      "n2 certificate install",
    ]);
    assert.deepEqual(planOf([target(2, {}, { preview: writes("tls/node.crt") })]), ["n2 install"]);
    assert.deepEqual(planOf([target(2, {}, { preview: writes("nfs.nft") })]), ["n2 install!"]);
  });

  it("restarts a node whose files were written by a run that broke off, and only once", () => {
    const node = { ...HEALTHY, needsRestart: true };
    assert.deepEqual(planOf([target(2, {}, { preview: SAME, node })]), ["n2 restart!"]);
    assert.deepEqual(planOf([target(2, {}, { preview: SETTING, node })]), ["n2 install!"]);
  });

  it("leaves the virtual IP to one host while the VRRP settings change", () => {
    const targets = three({}, { preview: writes("keepalived.conf"), changesVrrp: true });
    assert.deepEqual(planOf(targets), ["n2 stopKeepalived install!", "n3 install!", "n1 install!"]);
    assert.deepEqual(visitsOf(PLAN, targets, NEW)[0]?.steps[0], {
      kind: "stopKeepalived",
      hosts: ["n3", "n1"],
    });
  });

  it("rejects what it cannot do, before any host changes", () => {
    const rejects = (facts: Partial<Facts>, why: RegExp, plan = PLAN) =>
      assert.throws(() => visitsOf(plan, [target(1, facts)], NEW), why);
    rejects({ build: "0.11.0+cccc" }, /n1 has Holdfast 0.11.0\+cccc, and this program is the older/);
    rejects({ build: OLD, isPackaged: false }, /not from the Debian package/);
    rejects(
      { build: OLD, blockers: ["process 7 (holdfast lock)"] },
      /on n1, process 7 .* blocks its upgrade/,
    );
    const configProblem = 'nfs.delegations is "all"';
    rejects({ build: OLD, configProblem }, /n1 would not start with Holdfast 0.10.0\+bbbb: nfs.delegations/);
    for (const facts of [{ configProblem }, { build: OLD, configProblem, isRunning: false }])
      assert.doesNotThrow(() => visitsOf(PLAN, [target(1, facts)], NEW));
    rejects({ ...EMPTY, architecture: "" }, /n1 has no apt/);
    rejects({ missing: ["curl"], architecture: "" }, /n1 lacks curl/);
    rejects(EMPTY, /no line for \/srv\/holdfast in \/etc\/fstab/, { ...PLAN, storage: "gluster" });
    for (const mount of ["/srv/a b", "/srv/$(id)", "/srv/a;b"])
      rejects(EMPTY, /ceph-fuse cannot mount/, { ...PLAN, mount });
  });

  it("restarts no node for members that came or went", () => {
    const text = (plan: Plan) => Buffer.from(stringify(configOf(plan, hostAt(1))));
    const restarts = (more: Partial<Plan>) => needsRestart(text(PLAN), text({ ...PLAN, ...more }));
    assert.equal(restarts({ hosts: [1, 2, 5].map(hostAt) }), false);
    assert.equal(restarts({ hosts: [hostAt(1), { ...hostAt(2), address: "192.0.2.99" }] }), true);
    assert.equal(restarts({ settings: { ...PLAN.settings, logLevel: "debug" } }), true);
    assert.equal(needsRestart(undefined, text(PLAN)), true);
  });
});

describe("holdfast deploy on a running cluster", () => {
  let rows: Row[];
  let visited: string[];
  let voters: string[];
  const set = (node: string, more: Partial<Row>) =>
    void (rows = rows.map((row) => (row.node === node ? { ...row, ...more } : row)));
  const fault = (code: ConditionCode) => ({
    health: "degraded",
    errors: [code],
    conditions: [condition(code, code)],
  });
  const WELL = { health: "ok", error: null, errors: [], conditions: [] };
  const DOWN = { health: "unreachable", error: "connection refused" };

  beforeEach(() => {
    rows = ["n1", "n2", "n3"].map((node) => ({
      ...WELL,
      node,
      address: node,
      role: "follower",
      leader: "n1",
      build: NEW,
      level: OLDEST_LEVEL,
      uptimeMs: 1_000,
    }));
    visited = [];
    voters = ["n1", "n2", "n3"];
  });

  /** `effect` is what a visit does to the cluster. */
  function run(
    effect: (node: string) => void = () => undefined,
    targets = three({}, { preview: SETTING }),
    force = false,
  ) {
    const roller = {
      status: async () => rows,
      voters: async () => voters,
      async visit({ target: { host } }: Visit) {
        visited.push(host.name);
        effect(host.name);
      },
      say() {},
      async pause() {},
    };
    return roll(roller, visitsOf(PLAN, targets, NEW), { build: NEW, looksMax: 50, force, isSmall: false });
  }

  it("touches no host while another is unhealthy, unless it is forced", async () => {
    set("n3", fault("SHARE_NOT_SERVED"));
    await assert.rejects(run(), /deploy has stopped: n3 is degraded/);
    assert.deepEqual(visited, []);
    await run(undefined, undefined, true);
    assert.deepEqual(visited, ["n2", "n3", "n1"]);
  });

  it("stops at a host that its change leaves unhealthy, and repairs that host the next time", async () => {
    await assert.rejects(
      run((node) => set(node, fault("SHARE_NOT_SERVED"))),
      /n2 is degraded: SHARE_NOT_SERVED/,
    );
    await run((node) => set(node, WELL));
    assert.deepEqual(visited, ["n2", "n2", "n3", "n1"]);
  });

  it("stops when another node restarts", async () => {
    await assert.rejects(
      run(() => set("n1", { uptimeMs: 5 })),
      /n1 has restarted/,
    );
    assert.deepEqual(visited, ["n2"]);
  });

  it("goes on through the errors that a change causes or cures", async () => {
    set("n1", fault("CERTIFICATE_EXPIRING"));
    await run(() => set("n3", fault("SHARE_SETTINGS_CONFLICT")));
    assert.equal(visited.length, 3);
  });

  it("takes no voter down that the majority needs, also if it is forced", async () => {
    set("n3", DOWN);
    await assert.rejects(
      run(undefined, undefined, true),
      /without n2, only 1 of the voters n1, n2, n3 would work/,
    );
    set("n3", { ...WELL, role: "learner" });
    voters = ["n1", "n2"];
    await assert.rejects(run(), /without n2, only 1 of the voters n1, n2 would work/);
    assert.deepEqual(visited, []);
  });

  it("restarts the nodes of a cluster that has no quorum to lose, if it is forced", async () => {
    for (const node of voters) set(node, { ...fault("LEADER_UNKNOWN"), leader: "" });
    await run(undefined, undefined, true);
    assert.deepEqual(visited, ["n2", "n3", "n1"]);
  });

  it("installs the host that restores the majority first, whatever the health of the others", async () => {
    rows = rows.map((row) => (row.node === "n3" ? { ...row, node: "n4", address: "n4", ...DOWN } : row));
    set("n1", fault("NODE_UNREACHABLE"));
    voters = ["n1", "n2"];
    const joins = (node: string) => {
      if (node !== "n4") return;
      voters.push(node);
      for (const each of voters) set(each, WELL);
    };
    await run(joins, [...three({}, { preview: SETTING }).slice(0, 2), target(4, EMPTY)]);
    assert.deepEqual(visited, ["n4", "n2", "n1"]);
  });
});

describe("the cluster of a directory", () => {
  const directory = { path: "/office", planFile: "/office/cluster.yaml", clusterUid: "aaaa", ca: "ours" };
  const check = (facts: Partial<Facts>, options = {}, remembered = "aaaa") =>
    checkHosts({ ...directory, clusterUid: remembered }, PLAN, three(facts), false, options);

  it("is the one that it remembers, or one that was restored from that", () => {
    const node = (name: string, clusterUid: string, ...formerUids: string[]) => ({
      name,
      clusterUid,
      formerUids,
    });
    const uidOf = (...nodes: ReturnType<typeof node>[]) => clusterUidOf(nodes, "aaaa", "/office");
    assert.equal(uidOf(node("n1", ""), node("n2", "aaaa")), "aaaa");
    assert.equal(uidOf(node("n1", "aaaa"), node("n2", "bbbb", "aaaa")), "bbbb");
    assert.throws(() => uidOf(node("n1", "bbbb")), /n1 belongs to another cluster \(bbbb\)/);
    assert.throws(
      () => uidOf(node("n1", "aaaa"), node("n2", "bbbb")),
      /n1 and n2 belong to different clusters/,
    );
  });

  it("is not started again from nothing, and keeps its CA, but by the flag for that", () => {
    const general = { force: true, overwrite: true, adopt: true };
    assert.throws(() => check(EMPTY, { ...general, replaceCa: true }), /would start a new cluster/);
    assert.throws(
      () => check({ ca: "theirs" }, { ...general, newCluster: true }),
      /another cluster has n1, n2, n3/,
    );
    check(EMPTY, { newCluster: true });
    check(EMPTY, {}, "");
    check({ ca: "theirs" }, { replaceCa: true });
  });

  it("has no member that the file lacks, also while no node responds", () => {
    assert.throws(() => requireListed(directory, PLAN, [{ name: "n5" }], []), /n5 is a member .* lacks it/);
    requireListed(directory, PLAN, [{ name: "n5" }], ["n5"]);
    const { config } = target(1, {}, {}, { ...PLAN, hosts: [1, 2, 5].map(hostAt) });
    assert.throws(() => check({ config, isRunning: false }), /n5 is a member/);
  });

  it("keeps the Raft ids of its hosts, and says which to write into a new directory", () => {
    const installed = (raftId: number) => {
      const host = { ...hostAt(2), raftId, join: true };
      const config = checkConfig(configOf({ ...PLAN, hosts: [hostAt(1), host, hostAt(3)] }, host), ETC);
      return [target(2, { config })];
    };
    const checkOf = (surveyed: Target[]) => checkHosts(directory, PLAN, surveyed, false, {});
    assert.throws(() => checkOf(installed(5)), {
      message: /other Raft ids than the nodes on n2/,
      extras: {
        next: "use the copy in which add-host has run. If that is lost, set raftId: 5 and join: true for n2, and lastRaftId: 5",
      },
    });
    // After add-host --replace the plan is the newer one, and install says what to do with the old data.
    const replaced = (isRunning: boolean) =>
      installed(2).map((each) => ({
        ...each,
        host: { ...each.host, raftId: 5 },
        facts: { ...each.facts, isRunning },
      }));
    checkOf(replaced(false));
    assert.throws(() => checkOf(replaced(true)), /runs n2 with raftId 2, and .* says n2 with raftId 5/);
  });

  it("keeps its name and those of its nodes, and never advises to move a running node's data away", () => {
    const { config } = target(1, {}, {}, { ...PLAN, name: "former" });
    const checkOf = (...surveyed: Target[]) =>
      checkHosts(directory, PLAN, surveyed, true, { replaceCa: true });
    for (const facts of [{}, { isRunning: false }, { ca: "theirs" }])
      assert.throws(() => checkOf(target(1, { config, ...facts })), {
        extras: { next: "set name: former there, or correct the address of n1" },
      });
    // A host that another cluster has given up is for install to explain.
    checkOf(target(1, { config, isRunning: false, ca: "theirs" }));
    const own = target(1, { config: target(1).config });
    checkOf(own);
    assert.throws(() => checkOf({ ...own, host: { ...own.host, name: "one" } }), /runs n1 with .* says one/);
  });

  it("gets another CA only on the hosts of its members, and says which to write into a new directory", () => {
    const first = { ...PLAN, hosts: [1, 2, 3].map(hostAt), lastRaftId: 3 };
    const { config } = target(1, {}, {}, { ...PLAN, hosts: [1, 2, 4].map(hostAt) });
    const checkOf = (facts: Partial<Facts>, members: readonly Member[], ignoreMember: string[] = []) => {
      const surveyed = [target(1, { ca: "theirs", ...facts }, {}, first)];
      checkHosts(directory, first, surveyed, false, { replaceCa: true, ignoreMember }, members);
    };
    const hint = (edits: string) => ({
      extras: {
        next: `if this is the right cluster and its directory is lost, ${edits}, set lastRaftId: 4, and run holdfast init --refresh`,
      },
    });
    const add = "add { name: n4, address: 192.0.2.4, raftId: 4, join: true }";
    assert.throws(() => checkOf({}, config.cluster.members), hint(`remove n3, ${add}`));
    assert.throws(() => checkOf({}, config.cluster.members, ["n4"]), hint("remove n3"));
    // Without a majority, only the hosts' files tell.
    assert.throws(() => checkOf({ config }, []), hint(add));
    checkOf({}, target(1, {}, {}, first).config.cluster.members);
  });

  it("gets no other gRPC port while it runs", () => {
    const { config } = target(1, {}, {}, { ...PLAN, ports: { ...PLAN.ports, grpc: 7400 } });
    assert.throws(() => check({ config }), /n1 runs at 192.0.2.1:7400, and cluster.yaml says 192.0.2.1:7401/);
  });
});

describe("what holdfast deploy sends to a host", () => {
  const HOSTILE = [
    "a b",
    "it's",
    '"$(touch run)"',
    "`touch run`",
    "; touch run #",
    "-rf",
    "a\ntouch run",
    "\\",
    "*",
    "'\\''",
    "ü\u001b[2J",
    ")\n}",
  ];
  const SECRET = "-----BEGIN PRIVATE KEY-----";
  const path = process.env["PATH"];
  let home = "";

  /** In place of `ssh`: it records its arguments, and runs the command in `home`. */
  function standIn(more = ""): void {
    const script = `#!/bin/sh\ncd "$(dirname "$0")/.."; printf '%s\\n' "$@" >>bin/arguments\n${more}\nfor last; do :; done; exec sh -c "$last"`;
    writeFileSync(join(home, "bin", "ssh"), script, { mode: 0o755 });
  }
  beforeEach(() => {
    home = mkdtempSync(join(tmpdir(), "holdfast-deploy-"));
    mkdirSync(join(home, "bin"));
    process.env["PATH"] = `${home}/bin:${path}`;
    standIn();
  });
  afterEach(() => {
    process.env["PATH"] = path;
    rmSync(home, { recursive: true });
  });
  const host = sshShell("n1", "root@192.0.2.1");

  it("keeps any text one word", async () => {
    const { stdout } = await host.run(`printf '%s\\0' ${HOSTILE.map(word).join(" ")}`);
    assert.deepEqual(stdout.split("\0").slice(0, -1), HOSTILE);
    assert.deepEqual(readdirSync(home), ["bin"]);
  });

  it("brings a bundle with any names, has none of it in a command line, and leaves no copy", async () => {
    const content = (name: string) => Buffer.from(`${SECRET}\0\u00ff${name}`);
    const files = new Map(HOSTILE.map((name) => [`${name}/${name}`, content(name)]));
    const programs = `mktemp() { mkdir bundle; echo bundle; }\nholdfast() { cp -R "$2" copy; shift 2; printf '%s|' "$@"; }`;
    const { stdout, stderr } = await host.run(`${programs}\n${installBundle(files, HOSTILE)}`);
    assert.deepEqual([stdout, stderr], [`${HOSTILE.join("|")}|\n`, ""]);
    for (const [name, wanted] of files) assert.deepEqual(readFileSync(join(home, "copy", name)), wanted);
    assert.deepEqual(readdirSync(home), ["bin", "copy"]);
    assert.match(
      readFileSync(join(home, "bin", "arguments"), "utf8"),
      /^(-\S+\n)+root@192\.0\.2\.1\nsh -s\n$/,
    );
  });

  it("writes a key that only its owner can read", async () => {
    const file = join(home, "it's $HOME", "key");
    assert.ok((await localShell.run(writeFile(file, SECRET, "600"))).ok);
    assert.deepEqual([readFileSync(file, "utf8"), statSync(file).mode & 0o777], [SECRET, 0o600]);
  });

  it("ends a script at its first failure, and returns the host's message without its greeting", async () => {
    standIn("echo Welcome");
    const outcome = await host.run("cat; echo one; echo why >&2; false; echo two");
    assert.deepEqual(outcome, { ok: false, stdout: "one\n", stderr: "why\n" });
    standIn("echo 'Please log in as debian'; exit 0");
    assert.deepEqual(await host.run("true"), { ok: false, stdout: "", stderr: "Please log in as debian\n" });
  });

  it("runs no part of a script that arrives in part", async () => {
    standIn("head -c 120 | sh -s; exit");
    assert.equal((await host.run(`touch run\n${"true\n".repeat(100)}`)).ok, false);
    assert.deepEqual(readdirSync(home), ["bin"]);
  });

  it("takes no option of ssh for a login, and no field of /etc/fstab for a file system", async () => {
    const options = { dir: home, sshUser: "root", waitMs: 1 };
    for (const more of [
      { sshUser: "-oProxyCommand=id" },
      { cephAdmin: "-Fx@y" },
      { cephAdmin: "a b" },
      { cephFs: "a,b" },
    ])
      await assert.rejects(deploy(makeContext({}, {}), { ...options, ...more }), /is no name/);
  });

  it("does not guess among Ceph's file systems", async () => {
    const answer = (ok: boolean) => ({
      name: String(ok),
      run: async () => ({ ok, stdout: '[{"name":"a"},{"name":"b"}]', stderr: "" }),
    });
    const admin = await CephAdmin.find([answer(false), answer(true)], false);
    assert.deepEqual([admin?.shell.name, admin?.fileSystem("b")], ["true", "b"]);
    assert.throws(() => admin?.fileSystem(undefined), /several file systems/);
    assert.throws(() => admin?.fileSystem("c"), /no file system c/);
  });

  it("renews a certificate that has less than 90 days left, or lacks a name", () => {
    const directory = new ClusterDirectory(join(home, "cluster"));
    directory.create("--dir");
    const needs = (days: number, plan = PLAN) => {
      new Authority(directory.certs).issue(
        "n1",
        ["192.0.2.1", "192.0.2.10", "nodes.holdfast.internal"],
        days,
      );
      return directory.needsCertificate(plan, hostAt(1));
    };
    assert.deepEqual(
      [needs(91), needs(89), needs(91, { ...PLAN, dnsNames: ["files.example.org"] })],
      [false, true, true],
    );
    assert.ok(![...directory.bundleContent(PLAN, hostAt(1)).keys()].some((name) => name.includes("ca.key")));
  });
});
