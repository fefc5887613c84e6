import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Host } from "../host.js";
import { type Cgroup, directoryOf, HIERARCHIES } from "./cgroups.js";
import { CONTROL_ADDRESS, REGISTRY, trustIn } from "./control-plane.js";

export const CNI_PLUGINS = "/usr/lib/cni";
export const PAUSE_IMAGE = `${REGISTRY}/pause:1`;

/** The addresses of a worker's pods. */
export const podNetworkOf = ({ address }: Host) => `10.244.${address.split(".").at(-1)}.0/24`;

/** No namespace covers these, and the kubelet sets each that differs. So it is shown files that have what it wants. */
export const MACHINE_SYSCTLS = {
  "vm/overcommit_memory": 1,
  "vm/panic_on_oom": 0,
  "kernel/panic": 10,
  "kernel/panic_on_oops": 1,
  "kernel/keys/root_maxkeys": 1_000_000,
  "kernel/keys/root_maxbytes": 25_000_000,
};

/** Everything of the machine that a kubelet would change is read-only or replaced before it starts. */
const BOOT = [
  "mount -t sysfs -o ro sysfs /sys",
  "mount -t tmpfs tmpfs /sys/fs/cgroup",
  ...HIERARCHIES.flatMap((each) => [
    `mkdir ${directoryOf(each)}`,
    `mount -t cgroup -o ${each} cgroup ${directoryOf(each)}`,
  ]),
  ...["vm", "kernel", "fs"].map((each) => `mount --bind -o ro /proc/sys/${each} /proc/sys/${each}`),
  ...Object.keys(MACHINE_SYSCTLS).map((each) => `mount --bind sysctl/${each} /proc/sys/${each}`),
  "mount --bind /dev/null /dev/kmsg",
  "mount --bind lib /var/lib",
  "mount --bind log /var/log",
  "mount --make-rshared /",
  "containerd --config containerd.toml >containerd.log 2>&1 &",
  "until [ -S /run/containerd/containerd.sock ]; do sleep 0.2; done",
  "kube-proxy --config proxy.json >proxy.log 2>&1 &",
  // Root may lack the right to raise a limit.
  'kubelet --config kubelet.json --kubeconfig "$1" --node-ip "$2" --max-open-files "$(ulimit -Hn)" &',
  "wait",
].join("\n");

function containerdSettings(directory: string): string {
  const unused = [
    ...["internal.v1.opt", "internal.v1.tracing", "tracing.processor.v1.otlp"],
    ...["aufs", "btrfs", "devmapper", "zfs"].map((name) => `snapshotter.v1.${name}`),
  ];
  return `version = 2
disabled_plugins = ${JSON.stringify(unused.map((name) => `io.containerd.${name}`))}
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "${PAUSE_IMAGE}"
disable_apparmor = true
restrict_oom_score_adj = true
cni = { bin_dir = "${CNI_PLUGINS}", conf_dir = "${directory}/cni" }
`;
}

/** Makes a host a node of Kubernetes, with containerd, in namespaces and a cgroup of its own. */
export async function startWorker(host: Host, cgroup: Cgroup, kubeconfig: string): Promise<void> {
  const directory = join(host.site.directory, host.name);
  const ipam = { type: "host-local", subnet: podNetworkOf(host), routes: [{ dst: "10.0.0.0/8" }] };
  const files = {
    ...Object.fromEntries(Object.entries(MACHINE_SYSCTLS).map(([name, value]) => [`sysctl/${name}`, value])),
    "containerd.toml": containerdSettings(directory),
    "cni/pods.conflist": { cniVersion: "1.0.0", name: "pods", plugins: [{ type: "ptp", ipam }] },
    "kubelet.json": {
      apiVersion: "kubelet.config.k8s.io/v1beta1",
      kind: "KubeletConfiguration",
      authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
      authorization: { mode: "AlwaysAllow" },
      cgroupDriver: "cgroupfs",
      clusterDNS: [CONTROL_ADDRESS],
      clusterDomain: "cluster.local",
      resolvConf: "",
      oomScoreAdj: 0,
      // The machine's disk may be nearly full.
      evictionHard: { "nodefs.available": "100Mi" },
      imageGCHighThresholdPercent: 100,
      volumePluginDir: "/var/lib/kubelet/flex",
    },
    "proxy.json": {
      apiVersion: "kubeproxy.config.k8s.io/v1alpha1",
      kind: "KubeProxyConfiguration",
      clientConnection: { kubeconfig },
      clusterCIDR: "10.244.0.0/16",
      oomScoreAdj: 0,
      // Any other value resizes the table of the whole machine.
      conntrack: { maxPerCore: 0 },
    },
  };
  for (const [name, content] of Object.entries(files)) {
    const file = join(directory, name);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, typeof content === "string" ? content : JSON.stringify(content));
  }
  for (const name of ["lib", "log"]) mkdirSync(join(directory, name));
  const routing = ["ip_forward=1", "conf.all.send_redirects=0", "conf.eth0.send_redirects=0"];
  await host.must(["sysctl", "-qw", ...routing.map((each) => `net.ipv4.${each}`)]);
  const unshare = ["unshare", "--pid", "--mount", "--ipc", "--cgroup", "--fork", "--mount-proc"];
  const boot = [...unshare, "bash", "-ec", BOOT, "boot", kubeconfig, host.address];
  host.daemon("kubelet", cgroup.around(boot), {
    cwd: directory,
    env: { ...trustIn(host.site), no_proxy: "*", NO_PROXY: "*" },
  });
}
