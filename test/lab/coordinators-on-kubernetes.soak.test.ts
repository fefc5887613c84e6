import assert from "node:assert/strict";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { stepsOf } from "../integration/terminal.js";
import { releaseDeb } from "../package/deb.js";
import { until } from "../until.js";
import { NODE_NAMES } from "./addresses.js";
import { REGISTRY } from "./kubernetes/control-plane.js";
import { Kubernetes, missingForKubernetes } from "./kubernetes/kubernetes.js";
import { MACHINE_SYSCTLS } from "./kubernetes/worker.js";
import { CHECKOUT } from "./network.js";
import { WITHIN_MS } from "./processes.js";

const PAGE = readFileSync(join(CHECKOUT, "docs/operating/coordinators.md"), "utf8");
const IMAGE = `${REGISTRY}/holdfast:1`;
const UPGRADE = "helm upgrade holdfast /usr/lib/holdfast/deploy/helm --reset-then-reuse-values";
/** Of examples/leader.mjs. */
const LOCK_TIMEOUT_MS = 10_000;
const KEYS = 10;

/** Stores under each of its keys in turn, and prints each round. Any error ends it. */
const KEY_SERVER = `
import { setTimeout as sleep } from "node:timers/promises";
import { connectKeys } from "holdfast/client";
const tls = { caFile: "/tls/ca.crt", certFile: "/tls/tls.crt", keyFile: "/tls/tls.key" };
const keys = connectKeys({ nodes: ["holdfast.default:7401"], tls, server: "keys-a", onLeaseLost: () => process.exit(75) });
const owned = [];
for (let i = 0; i < ${KEYS}; i++) owned.push({ name: "app/" + i, ...(await keys.claim("app/" + i, Buffer.of())) });
for (let round = 1; ; round++, await sleep(1_000)) {
  for (const { name, epoch } of owned) await keys.store(name, epoch, Buffer.from(String(round)));
  console.log(round);
}`;

interface Pod {
  readonly metadata: { readonly name: string; readonly uid: string };
  readonly spec: { readonly nodeName: string };
  readonly status: { readonly containerStatuses?: { readonly restartCount: number }[] };
}

const machineSysctls = () =>
  Object.keys(MACHINE_SYSCTLS).map((name) => readFileSync(`/proc/sys/${name}`, "utf8"));
const stepsBelow = (heading: string) =>
  stepsOf(PAGE.split(/^#{2,} /m).find((section) => section.startsWith(heading)) ?? assert.fail(heading));

describe("coordinators on Kubernetes, by the manual's commands", function () {
  this.timeout(10 * WITHIN_MS);
  let lab: Kubernetes;
  let sysctls: string[];
  let hasFailed = false;
  /** The pod that leads, and its token. */
  let holder: { pod: string; token: number };
  let epochs: unknown;

  const eventually = <T>(what: string, look: () => Promise<T | false | undefined>) =>
    until(what, 3 * WITHIN_MS, look, 2_000) as Promise<T>;
  const items = async (command: string) => JSON.parse(await lab.must(`${command} -o json`)).items;
  const holdfast = (words: string, at = "service/holdfast") => `kubectl exec ${at} -- holdfast ${words}`;
  const pods = (label: string): Promise<Pod[]> => items(`kubectl get pods -l ${label}`);
  const coordinators = () => pods("app.kubernetes.io/component=coordinator");
  const lastLine = async (pod: string) => (await lab.must(`kubectl logs --tail=1 ${pod}`)).trim();
  const lives = (all: Pod[]) =>
    all.map(({ metadata, status }) => [metadata.uid, status.containerStatuses?.[0]?.restartCount]);

  /** kubectl 1.34 can miss that a StatefulSet has replaced a pod, and then waits for ever for the new one to go. */
  async function deletePod(name: string, flags = ""): Promise<void> {
    const uid = await lab.must(`kubectl get pod ${name} -o jsonpath={.metadata.uid}`);
    await lab.must(`kubectl delete pod ${name} --wait=false ${flags}`);
    await eventually(`${name} has stopped`, async () =>
      (await coordinators()).every(({ metadata }) => metadata.uid !== uid),
    );
  }

  /** Runs steps of the page. Each has to print what the page shows, but for its numbers. */
  async function follow(steps: ReturnType<typeof stepsOf>): Promise<void> {
    assert.ok(steps.length > 0);
    const plain = (text: string) => text.replaceAll(/ +/g, " ").replaceAll(/\b[\da-f]{8}\b|\d+/g, "N");
    for (const { command, output } of steps) {
      const printed = plain(await lab.must(command));
      for (const line of output)
        assert.ok(printed.includes(`${plain(line)}\n`), `no "${line}" in: ${printed}`);
    }
  }

  /** The pod that has got the lock with a greater token than `above`. */
  const untilHolder = (above: number) =>
    eventually("a pod leads", async () => {
      for (const { metadata } of await pods("app=leader")) {
        const [pod, token] = (await lastLine(metadata.name).catch(() => "")).split(" ");
        if (pod === metadata.name && Number(token) > above) return { pod, token: Number(token) };
      }
      return undefined;
    });

  const keyEpochs = async (at?: string) =>
    (await items(holdfast("keys", at))).map(({ key, owner, epoch }: Record<string, unknown>) => [
      key,
      owner,
      epoch,
    ]);

  /** Waits until the cluster is healthy with so many voters, and checks that both programs have gone on without a loss. */
  async function assertUnharmed(replicas = 3): Promise<void> {
    await lab.must("kubectl rollout status statefulset holdfast --timeout=10m");
    await eventually(`${replicas} members vote, and status is ok`, async () => {
      const members: { voter: boolean; active: boolean }[] = await items(holdfast("members"));
      assert.deepEqual(
        members.map(({ voter, active }) => voter && active),
        Array(replicas).fill(true),
      );
      return lab.must(`${holdfast("status")} 2>&1`);
    });
    await assertProgramsGoOn();
  }

  /** `at` is a pod that runs. */
  async function assertProgramsGoOn(at?: string): Promise<void> {
    const round = Number(await lastLine("keys-a"));
    await eventually("the key server stores", async () => Number(await lastLine("keys-a")) > round);
    assert.deepEqual(await keyEpochs(at), epochs);
    assert.equal(
      (await lab.must(`kubectl logs --since=5s ${holder.pod} | uniq`)).trim(),
      `${holder.pod} ${holder.token}`,
    );
    for (const { metadata, status } of await pods("app"))
      assert.equal(status.containerStatuses?.[0]?.restartCount ?? 0, 0, `${metadata.name} was restarted`);
  }

  /** Waits for the guide's leader, and starts a key server beside it. */
  async function startPrograms(): Promise<void> {
    holder = await untilHolder(0);

    const { spec } = JSON.parse(await lab.must("kubectl get deployment leader -o json")).spec.template;
    spec.containers[0].command = ["node", "--input-type=module", "--eval", KEY_SERVER];
    assert.equal(spec.containers[0].image, IMAGE);
    const metadata = { name: "keys-a", labels: { app: "keys" } };
    await lab.must("kubectl create -f -", JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata, spec }));
    await eventually("the key server stores", async () => Number(await lastLine("keys-a")) > 0);
    epochs = await keyEpochs();
    assert.equal((epochs as unknown[]).length, KEYS);
  }

  /** A node of Kubernetes that has neither of the two programs, its coordinator, and another coordinator. */
  async function spareNode(): Promise<{ node: string; pod: string; other: string }> {
    const needed = (await pods("app")).filter(({ metadata }) =>
      [holder.pod, "keys-a"].includes(metadata.name),
    );
    const node =
      NODE_NAMES.find((name) => needed.every(({ spec }) => spec.nodeName !== name)) ?? assert.fail();
    const all = await coordinators();
    const nameOf = (isThere: boolean) =>
      all.find(({ spec }) => (spec.nodeName === node) === isThere)?.metadata.name ?? assert.fail();
    return { node, pod: nameOf(true), other: nameOf(false) };
  }

  before(async function () {
    const why = missingForKubernetes();
    if (why !== null) {
      console.log(`      SKIPPED: ${why}`);
      this.skip();
    }
    sysctls = machineSysctls();
    lab = await Kubernetes.create();
    await lab.start();
  });
  beforeEach(() => assert.ok(!hasFailed, "an earlier step has failed"));
  afterEach(async function () {
    if (this.currentTest?.state !== "failed") return;
    hasFailed = true;
    const logs =
      "for pod in $(kubectl get pods -o name); do echo $pod; kubectl logs --tail=20 $pod; kubectl logs --previous --tail=20 $pod; done";
    console.log(
      (await lab.shell(`set +e; exec 2>&1; kubectl get pods -o wide; ${holdfast("status")}; ${logs}`)).stdout,
    );
  });
  after(() => lab?.close(process.env["LAB_KEEP"] === "1"));

  it("leads from the package to a program that holds a lock, in four commands", async () => {
    const steps = stepsBelow("On Kubernetes");
    assert.ok(steps.length <= 4, "more than four commands");
    await follow(steps);
    await startPrograms();
    await follow(stepsBelow("Look at the cluster"));
    await assertUnharmed();
  });

  it("keeps lock and keys when each node's process is killed, and when a whole pod is", async () => {
    const kill = async (index: number, ...containers: string[]) => {
      const before = lives(await coordinators())[index];
      await lab.kill(`holdfast-${index}`, ...containers);
      await eventually(
        "it restarts",
        async () => String(lives(await coordinators())[index]) !== String(before),
      );
      await assertUnharmed();
    };
    for (const index of [0, 1, 2]) await kill(index, "node");
    assert.match(await lab.must("kubectl logs holdfast-0 -c watchdog"), /ended: [12] of 2 coordinators know/);
    await kill(0, "watchdog", "node");
    await deletePod("holdfast-1", "--force --grace-period=0");
    await assertUnharmed();
  });

  it("keeps them while a node is drained, and lets no second pod go", async () => {
    const { node, other } = await spareNode();
    await lab.must(`kubectl drain ${node} --timeout=5m`);
    const eviction = JSON.stringify({ apiVersion: "policy/v1", kind: "Eviction", metadata: { name: other } });
    const { stderr } = await lab.shell(
      `kubectl create --raw /api/v1/namespaces/default/pods/${other}/eviction -f -`,
      eviction,
    );
    assert.match(stderr, /disruption budget/);
    assert.equal((await items(holdfast("members"))).length, 3);
    await lab.must(`kubectl uncordon ${node}`);
    await assertUnharmed();
  });

  it("keeps them through new certificates and helm upgrade", async () => {
    const before = (await coordinators()).map(({ metadata }) => metadata.uid);
    await follow(stepsBelow("Renew certificates"));
    await follow(stepsBelow("What a program notices"));
    await assertUnharmed();
    for (const { metadata } of await coordinators()) assert.ok(!before.includes(metadata.uid), metadata.name);
  });

  it("keeps them through helm upgrade while the first pod is down", async () => {
    const [first, ...rest] = await coordinators();
    await lab.must(`kubectl cordon ${first?.spec.nodeName}`);
    await deletePod("holdfast-0");
    await lab.must(`${UPGRADE} --set config.logLevel=info`);
    await eventually("the last pod waits", async () =>
      (await lab.shell(holdfast("status", "holdfast-1"))).stderr.includes("STOP_DELAYED"),
    );
    // Longer than the default grace period of a pod, and than the programs' leases.
    const round = Number(await lastLine("keys-a"));
    await eventually("40 rounds are stored", async () => Number(await lastLine("keys-a")) > round + 40);
    await assertProgramsGoOn("holdfast-1");
    assert.deepEqual(lives((await coordinators()).slice(1)), lives(rest));
    await lab.must(`kubectl uncordon ${first?.spec.nodeName}`);
    await assertUnharmed();
  });

  it("keeps them, and every pod, through wrong settings", async () => {
    const before = lives(await coordinators());
    assert.match((await lab.shell(`${UPGRADE} --set config.loglevel=warn`)).stderr, /loglevel/);
    const { code, stdout, stderr } = await lab.shell(`${UPGRADE} --set config.options.electionTicks=4`);
    assert.notEqual(code, 0);
    assert.match(stdout + stderr, /electionTicks: 4 is less than/);
    assert.deepEqual(lives(await coordinators()), before);
    await assertUnharmed();
  });

  it("keeps them while a node of Kubernetes is dead, whose pod has led", async () => {
    const { node, pod, other } = await spareNode();
    // With 6 it leads already.
    await lab.must(`${holdfast(`leader move --to ${pod}`)} || [ $? = 6 ]`);
    await lab.withDeadNode(node, async () => {
      await lab.must(`kubectl wait --for=condition=Ready=Unknown node ${node} --timeout=3m`);
      await assertProgramsGoOn(other);
    });
    await lab.must(`kubectl wait --for=condition=Ready node ${node} --timeout=3m`);
    await assertUnharmed();
  });

  it("keeps them from three replicas to five and back, twice, and restarts none of the three", async () => {
    const before = lives(await coordinators());
    const steps = stepsBelow("Change the number of replicas");
    for (let round = 0; round < 2; round++) {
      await follow(steps.slice(0, 1));
      await assertUnharmed(5);
      await follow(steps.slice(1));
      await assertUnharmed(3);
    }
    assert.deepEqual(lives(await coordinators()).slice(0, 3), before);
  });

  it("keeps them through a lost volume, which one command replaces", async () => {
    await lab.must("kubectl delete pvc data-holdfast-2 --wait=false");
    await deletePod("holdfast-2");
    await eventually("the pod names the command", async () =>
      (await lab.must("kubectl logs holdfast-2")).includes("holdfast members replace holdfast-2"),
    );
    await follow(stepsBelow("Replace a lost volume"));
    await assertUnharmed();
  });

  it("passes the lock on at once when the holder's pod is deleted, and after its timeout when it is killed", async () => {
    const timeOf = async (pod: string, pick: string) =>
      Date.parse(
        (await lab.must(`kubectl logs --timestamps ${pod} | sed -n '${pick}p'`)).split(" ")[0] ?? "",
      );
    const untilStandby = () =>
      eventually("a standby waits", async () => (await items(holdfast("locks")))[0].waiters.length === 1);

    await untilStandby();
    const deletedMs = Date.now();
    await lab.must(`kubectl delete pod ${holder.pod} --wait=false`);
    holder = await untilHolder(holder.token);
    const afterDeletionMs = (await timeOf(holder.pod, "1")) - deletedMs;
    assert.ok(afterDeletionMs < LOCK_TIMEOUT_MS / 2, `${afterDeletionMs} ms`);

    await untilStandby();
    const killed = holder.pod;
    const killedMs = Date.now();
    await lab.kill(killed, "leader");
    holder = await untilHolder(holder.token);
    assert.notEqual(holder.pod, killed);
    const afterKillMs = (await timeOf(holder.pod, "1")) - killedMs;
    assert.ok(afterKillMs > LOCK_TIMEOUT_MS / 2, `${afterKillMs} ms`);
  });

  it("brings the keys back from a pod's snapshot", async () => {
    const keyNames = async () => ((await keyEpochs()) as string[][]).map(([key]) => key);
    const before = await keyNames();
    await lab.must("kubectl delete deployment/leader pod/keys-a --now");
    await follow(stepsBelow("Back up and restore"));
    assert.deepEqual(await keyNames(), before);
  });

  it("keeps lock and keys through an upgrade from the last release's chart and image", async () => {
    mkdirSync(join(lab.home, "release"));
    const deb = await releaseDeb(join(lab.home, "release"));
    await lab.must(`helm uninstall holdfast --wait; kubectl delete pvc --all
      cd release; dpkg-deb --extract ${deb} ../older
      podman build -f ../older/usr/lib/holdfast/deploy/Dockerfile -t docker://${REGISTRY}/holdfast:0 .
      helm install holdfast ../older/usr/lib/holdfast/deploy/helm --set image=${REGISTRY}/holdfast:0 --wait`);
    await follow(stepsBelow("On Kubernetes").slice(-1));
    await startPrograms();
    await lab.must(`${UPGRADE} --set image=${IMAGE} --wait`);
    await assertUnharmed();
    assert.equal(
      await lab.must(
        "kubectl get pods -l app.kubernetes.io/component=coordinator -o jsonpath='{..containers[*].image}' | xargs -n 1 | uniq",
      ),
      `${IMAGE}\n`,
    );
  });

  it("has changed no setting of the machine", () => assert.deepEqual(machineSysctls(), sysctls));
});
