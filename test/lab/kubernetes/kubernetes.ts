import { appendFileSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { writeBaseSystem } from "../../package/base-image.js";
import { BASE_PACKAGES, PODMAN_SETTINGS } from "../../package/compose.js";
import { buildDeb, DEB_PROGRAMS } from "../../package/deb.js";
import { until } from "../../until.js";
import { ADDRESSES, NODE_NAMES } from "../addresses.js";
import type { Host } from "../host.js";
import { missingPrograms } from "../needs.js";
import { Network } from "../network.js";
import { isInstalled, outputOf, type Result, WITHIN_MS } from "../processes.js";
import { Cgroup, hasCgroupsV1 } from "./cgroups.js";
import {
  CONTROL_ADDRESS,
  REGISTRY,
  SERVICE_NETWORK,
  startControlPlane,
  startRegistry,
  trustIn,
} from "./control-plane.js";
import { CNI_PLUGINS, PAUSE_IMAGE, podNetworkOf, startWorker } from "./worker.js";

const OF_DEBIAN = {
  ...DEB_PROGRAMS,
  ...Object.fromEntries(
    ["containerd", "runc", "podman", "conntrack", "iptables", "curl", "docker-registry"].map((each) => [
      each,
      each,
    ]),
  ),
  busybox: "busybox-static",
};
const OF_CONDA = ["kube-apiserver", "kubelet", "kubectl", "helm", "etcd", "coredns"];
const VOLUMES_PER_NODE = 8;
const COMMAND_WITHIN_MS = 6 * WITHIN_MS;

/** Why Kubernetes cannot run on this machine; null if it can. */
export function missingForKubernetes(): string | null {
  const why = missingPrograms(OF_DEBIAN);
  if (why !== null) return why;
  if (!existsSync(join(CNI_PLUGINS, "ptp")))
    return "the lab needs: apt-get install containernetworking-plugins";
  if (!hasCgroupsV1()) return "the lab's Kubernetes needs cgroup v1";
  const absent = OF_CONDA.filter((program) => !isInstalled(program));
  return absent.length === 0
    ? null
    : `the lab needs ${absent.join(", ")} on the PATH: see docs/internals/lab.md`;
}

/**
 * A Kubernetes of three nodes with local volumes, a registry, and an operator's host. That host has the Debian package installed, and its
 * file in the home directory. The namespace `default` enforces the Pod Security level `restricted`.
 */
export class Kubernetes {
  /** The operator's working directory. */
  readonly home: string;
  readonly env: Readonly<Record<string, string>>;
  private readonly kubeconfig: string;
  private readonly cgroups: Cgroup[] = [];

  private constructor(readonly network: Network) {
    this.home = this.file("home");
    this.kubeconfig = this.file("kubeconfig");
    this.env = {
      HOME: this.home,
      KUBECONFIG: this.kubeconfig,
      CONTAINERS_CONF: this.file("containers.conf"),
      ...trustIn(network),
      BUILDAH_ISOLATION: "chroot",
      BUILDAH_LAYERS: "false",
      no_proxy: "*",
      NO_PROXY: "*",
    };
  }

  /** Nothing runs yet, and `close` can end a `start` in flight. */
  static async create(): Promise<Kubernetes> {
    return new Kubernetes(await Network.create());
  }

  get operator(): Host {
    return this.network.host("client");
  }

  async start(): Promise<void> {
    const { network, kubeconfig } = this;
    appendFileSync(this.file("hosts"), `${CONTROL_ADDRESS} ${REGISTRY}\n`);
    const operator = await network.add("client", ADDRESSES.client);
    const control = await network.add("control", CONTROL_ADDRESS);
    const workers = await Promise.all(NODE_NAMES.map((name) => network.add(name, ADDRESSES[name])));
    for (const host of [operator, control, ...workers]) {
      const routes = workers
        .filter((worker) => worker !== host)
        .map((worker) => `${podNetworkOf(worker)} via ${worker.address}`);
      routes.push(`${SERVICE_NETWORK} ${workers.includes(host) ? "dev eth0" : `via ${ADDRESSES.n1}`}`);
      await host.must(["ip", "-batch", "-"], { input: routes.map((each) => `route add ${each}\n`).join("") });
    }
    startRegistry(control);
    await Promise.all([this.equipOperator(), startControlPlane(control, kubeconfig)]);
    for (const worker of workers) {
      const cgroup = new Cgroup(`${basename(network.directory)}-${worker.name}`);
      this.cgroups.push(cgroup);
      await startWorker(worker, cgroup, kubeconfig);
    }
    await this.addVolumes();
    await this.must("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted");
    const ready = `kubectl wait --for=condition=Ready node ${NODE_NAMES.join(" ")} && kubectl get serviceaccount default`;
    await until("the nodes of Kubernetes are ready", 3 * WITHIN_MS, () => this.must(ready), 2_000);
  }

  /** Runs commands in the operator's shell. */
  shell(commands: string, input = ""): Promise<Result> {
    const options = { env: this.env, cwd: this.home, input, timeoutMs: COMMAND_WITHIN_MS };
    return this.operator.run(["bash", "-eo", "pipefail", "-c", commands], options);
  }

  async must(commands: string, input = ""): Promise<string> {
    return outputOf([commands], await this.shell(commands, input));
  }

  /** Kills the processes of a pod's containers that have these names, as the kernel does when memory runs out. */
  async kill(pod: string, ...containers: string[]): Promise<void> {
    const { spec, status } = JSON.parse(await this.must(`kubectl get pod ${pod} -o json`));
    const all: { name: string; containerID: string }[] = [
      ...(status.initContainerStatuses ?? []),
      ...status.containerStatuses,
    ];
    for (const name of containers) {
      const id = all.find((each) => each.name === name)?.containerID.replace("containerd://", "") ?? name;
      const kill = ["ctr", "--namespace=k8s.io", "tasks", "kill", "--all", "--signal=SIGKILL", id];
      await this.network.host(spec.nodeName).must(kill);
    }
  }

  /** While `meanwhile` runs, nothing runs on that node, and no packet leaves it. */
  async withDeadNode(name: string, meanwhile: () => Promise<void>): Promise<void> {
    const [host, cgroup] = [
      this.network.host(name),
      this.cgroups[NODE_NAMES.findIndex((each) => each === name)],
    ];
    await host.cut();
    cgroup?.setFrozen(true);
    try {
      await meanwhile();
    } finally {
      cgroup?.setFrozen(false);
      await host.mend();
    }
  }

  async close(keepFiles = false): Promise<void> {
    for (const cgroup of this.cgroups) cgroup.setFrozen(false);
    await this.network.close(keepFiles);
    for (const cgroup of this.cgroups.splice(0))
      await until("the cgroups are gone", WITHIN_MS, () => cgroup.remove().then(() => true), 500);
  }

  private file(name: string): string {
    return join(this.network.directory, name);
  }

  /** The lab has no route out, so this machine's own packages stand for the image of Debian. */
  private async equipOperator(): Promise<void> {
    mkdirSync(this.home);
    writeFileSync(this.file("containers.conf"), PODMAN_SETTINGS);
    const deb = await buildDeb(this.home);
    await writeBaseSystem(this.file("base.tar"), BASE_PACKAGES);
    await this.must(`cd ..
      dpkg-deb --extract ${deb} package
      mount -t overlay -o lowerdir=$PWD/package/usr:/usr overlay /usr
      mkdir podman; mount --bind podman /var/lib
      for each in /var/cache /dev/shm /etc/cni; do [ ! -d $each ] || mount -t tmpfs tmpfs $each; done
      podman import base.tar docker.io/library/debian:12-slim
      tar -chf pause.tar -C "$(dirname "$(command -v busybox)")" busybox
      podman import --change 'ENTRYPOINT ["/busybox", "sleep", "inf"]' --change 'USER 65535' pause.tar ${PAUSE_IMAGE}
      podman push ${PAUSE_IMAGE}`);
  }

  /** Each node has spare disks, which a claim gets once its pod has a node. */
  private async addVolumes(): Promise<void> {
    const storageClass = {
      apiVersion: "storage.k8s.io/v1",
      kind: "StorageClass",
      metadata: { name: "local", annotations: { "storageclass.kubernetes.io/is-default-class": "true" } },
      provisioner: "kubernetes.io/no-provisioner",
      volumeBindingMode: "WaitForFirstConsumer",
    };
    const volumes = NODE_NAMES.flatMap((node) =>
      Array.from({ length: VOLUMES_PER_NODE }, (_, number) => {
        const name = `${node}-${number}`;
        const path = this.file(`volumes/${name}`);
        mkdirSync(path, { recursive: true });
        const isThere = { key: "kubernetes.io/hostname", operator: "In", values: [node] };
        const spec = {
          storageClassName: "local",
          capacity: { storage: "10Gi" },
          accessModes: ["ReadWriteOnce"],
          local: { path },
          nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [isThere] }] } },
        };
        return { apiVersion: "v1", kind: "PersistentVolume", metadata: { name }, spec };
      }),
    );
    const list = { apiVersion: "v1", kind: "List", items: [storageClass, ...volumes] };
    await this.must("kubectl create --validate=false -f -", JSON.stringify(list));
  }
}
