import assert from "node:assert/strict";
import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, connectKeys, type NamedLock, type Session } from "../../../src/client/index.js";
import { freePorts, run } from "../../integration/cluster.js";
import { WITHIN_MS } from "../../lab/processes.js";
import { itInSoak } from "../../soak.js";
import { until } from "../../until.js";
import { ApiServer, PROGRAMS } from "./api-server.js";
import { CHART, skipWithout } from "./helm.js";
import { isReady, MISSING_IMAGE, ProcessKubelet } from "./process-kubelet.js";

const VALUES = "--set=image=holdfast:1,tls.enabled=false,resources.limits.memory=1Gi";
/** Flux adds a digest to the version. */
const VERSION = "1.0.0+4fda46fd8c4e";
const SYNC = `helm template first holdfast-${VERSION}.tgz ${VALUES}`;
const UPGRADE = `helm upgrade second ${CHART} --reuse-values`;

describe("the chart on Kubernetes' API server, with processes as pods, over IPv6 and under a quota", function () {
  this.timeout(3 * WITHIN_MS);
  let api: ApiServer;
  let kubelet: ProcessKubelet;
  let session: Session | undefined;
  let lock: NamedLock;
  let hasFailed = false;

  const eventually = <T>(what: string, look: () => Promise<T> | T) => until(what, WITHIN_MS, look, 500);
  const nodes = () => [0, 1, 2].map((ordinal) => kubelet.address(ordinal));
  const holdfast = (...args: string[]) => run(["--endpoints", nodes().join(), ...args]);
  const members = async () =>
    (await kubelet.pods()).filter(
      ({ metadata }) => metadata.labels["app.kubernetes.io/component"] === "coordinator",
    );
  const uids = async () => (await members()).map(({ metadata }) => metadata.uid);
  const rolledOut = (name: string) => api.shell(`kubectl rollout status statefulset ${name} --timeout=4m`);
  const untilReady = (count: number) =>
    eventually(`${count} pods are ready`, async () => (await members()).filter(isReady).length === count);
  const untilJobsSucceed = () => api.shell("kubectl wait --for=condition=Complete job --all --timeout=2m");

  async function holdLock(): Promise<void> {
    session?.abandon();
    session = await connect({ nodes: nodes(), deadlineMs: WITHIN_MS });
    lock = await session.lock("kept");
  }

  /** kubectl 1.34 can miss that a StatefulSet has replaced a pod, and then waits for ever for the new one to go. */
  async function replaceAll(): Promise<void> {
    const before = await uids();
    await api.shell("kubectl delete pods -l app.kubernetes.io/component=coordinator --wait=false");
    await eventually(
      "all pods have stopped",
      async () => !(await uids()).some((uid) => before.includes(uid)),
    );
  }

  /** Begins a rollout while the first pod is down. The last one is deleted, and has to serve until the first is back. */
  async function rollWithPodDown(name: string, command: string): Promise<void> {
    kubelet.dead.add(`${name}-0`);
    await untilReady(2);
    const before = await uids();
    await api.shell(command);
    await eventually("the last pod waits", async () =>
      (await holdfast("status")).stderr.includes("STOP_DELAYED"),
    );
    const other = await session?.lock("other");
    await other?.release();
    assert.deepEqual(await uids(), before);
    kubelet.dead.clear();
    await rolledOut(name);
    for (const uid of await uids()) assert.ok(!before.includes(uid));
    assert.equal(lock.lost.aborted, false);
  }

  before(async function () {
    skipWithout(this, ...PROGRAMS);
    api = new ApiServer(mkdtempSync(join(tmpdir(), "holdfast-api-")));
    kubelet = new ProcessKubelet(api, await freePorts(10));
    await api.start();
    kubelet.start();
    await api.shell(`kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
      kubectl create quota memory --hard=limits.memory=20Gi,requests.memory=20Gi,requests.cpu=20
      helm package ${CHART} --version=${VERSION}`);
  });
  beforeEach(() => assert.ok(!hasFailed, "an earlier step has failed"));
  afterEach(async function () {
    if (this.currentTest?.state !== "failed") return;
    hasFailed = true;
    console.log(await api.shell("kubectl get pods,jobs; kubectl get events | tail; tail -n 12 *.out"));
  });
  after(async () => {
    session?.abandon();
    await kubelet?.close();
    await api?.close();
    if (api) rmSync(api.directory, { recursive: true, maxRetries: 5 });
  });

  it("installs by helm template and kubectl apply, with the hooks beside the pods as in Argo CD", async () => {
    await api.shell(`${SYNC} | kubectl apply -f -`);
    await untilReady(3);
    await untilJobsSucceed();
    await holdLock();
    const keys = connectKeys({ nodes: nodes(), server: "keys", deadlineMs: WITHIN_MS });
    await keys.claim("saved", Buffer.from("state")).finally(() => keys.close());
  });

  it("keeps the quorum through a sync while a pod is down", async () => {
    await rollWithPodDown("first", `${SYNC} --set=config.logLevel=warn | kubectl apply -f -`);
    await untilJobsSucceed();
  });

  itInSoak("keeps it through kubectl rollout restart", () =>
    rollWithPodDown("first", "kubectl rollout restart statefulset first"),
  );

  it("restores a pod's snapshot into a new release", async () => {
    // The pod saves one at its start, and so after the key was claimed.
    const saved = await eventually("the newest pod has saved a snapshot", () => {
      assert.equal(readFileSync(kubelet.file("first-0", "backup-result"), "utf8"), "success\n");
      return readdirSync(kubelet.file("first-0", "snapshots")).sort().at(-1);
    });
    session?.abandon();
    await api.shell("kubectl delete statefulset first");
    await eventually("all pods have stopped", async () => (await members()).length === 0);

    await api.shell(`helm install second ${CHART} ${VALUES},restore=true`);
    await eventually("the pod asks for a snapshot", () =>
      readFileSync(kubelet.file("second-0.out"), "utf8").includes("kubectl cp"),
    );
    copyFileSync(kubelet.file("first-0", "snapshots", saved), kubelet.file("second-0", "restore.snapshot"));
    await untilReady(3);
    const { items } = JSON.parse((await holdfast("keys", "-o", "json")).stdout);
    assert.deepEqual(
      items.map(({ key }: { key: string }) => key),
      ["saved"],
    );
    await holdfast("resume-grants", "--now", "--reason=the programs have stopped");
    await api.shell("helm test second");
  });

  it("stops no pod for a setting that is misspelled, or that only a node can judge", async () => {
    const before = await uids();
    await assert.rejects(api.shell(`${UPGRADE} --set=config.loglevel=warn`), /loglevel/);
    await assert.rejects(api.shell(`${UPGRADE} --set=config.options.electionTicks=4`), /pre-upgrade/);
    assert.match(await api.shell("cat second-upgrade-*.out"), /electionTicks: 4 is less than/);
    assert.deepEqual(await uids(), before);
    assert.doesNotMatch(await api.shell("kubectl get configmap second -o yaml"), /electionTicks/);
  });

  it("stops one pod for an image that is missing, and mends it by a rollback", async () => {
    const before = await uids();
    await api.shell(`${UPGRADE} --no-hooks --set=image=${MISSING_IMAGE}`);
    await eventually(
      "the last pod is replaced",
      async () => (await members())[2]?.spec.containers[0]?.image === MISSING_IMAGE,
    );
    await api.shell("helm rollback second 1");
    await rolledOut("second");
    await untilReady(3);
    assert.deepEqual((await uids()).slice(0, 2), before.slice(0, 2));
  });

  it("brings up a cluster whose pods are all broken, with its hook", async () => {
    await api.shell(`${UPGRADE} --no-hooks --set=image=${MISSING_IMAGE}`);
    await eventually(
      "the last pod is replaced",
      async () => (await members())[2]?.spec.containers[0]?.image === MISSING_IMAGE,
    );
    await replaceAll();
    await untilReady(0);
    await api.shell(`${UPGRADE} --set=image=holdfast:2,restore=false`);
    await replaceAll();
    await untilReady(3);
  });

  itInSoak("keeps the quorum through helm upgrade and helm rollback while a pod is down", async () => {
    await holdLock();
    await rollWithPodDown("second", `${UPGRADE} --set=config.logLevel=warn`);
    await rollWithPodDown("second", "helm rollback second");
  });

  itInSoak("shrinks from five pods to three by a sync while one is down", async () => {
    const voters = async () =>
      JSON.parse((await holdfast("members", "-o", "json")).stdout).items.filter(
        ({ voter }: { voter: boolean }) => voter,
      ).length;
    await api.shell(`${UPGRADE} --set=replicas=5`);
    await eventually("five members vote", async () => (await voters()) === 5);
    kubelet.dead.add("second-0");
    await untilReady(4);
    await api.shell(
      `helm template second ${CHART} ${VALUES},image=holdfast:2 --skip-tests | kubectl apply -f -`,
    );
    await eventually(
      "three members vote",
      async () => (await voters()) === 3 && (await members()).length === 3,
    );
    assert.equal(lock.lost.aborted, false);
  });
});
