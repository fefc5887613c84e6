import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Authority } from "../../../src/cli/certs/authority.js";
import { until } from "../../until.js";
import type { Host, Site } from "../host.js";
import { isAlive, WITHIN_MS } from "../processes.js";

export const CONTROL_ADDRESS = "10.77.0.30";
export const SERVICE_NETWORK = "10.96.0.0/16";
/** The manual's name for a registry. In the lab it is the control host. */
export const REGISTRY = "registry.example.com";

export const flags = (values: Readonly<Record<string, string>>) =>
  Object.entries(values).map(([name, value]) => `--${name}=${value}`);

/** The environment in which programs in Go trust the lab's registry. */
export const trustIn = ({ directory }: Site) => ({ SSL_CERT_FILE: join(directory, "registry", "ca.crt") });

/** A registry for images. */
export function startRegistry(host: Host): void {
  const directory = join(host.site.directory, "registry");
  const authority = new Authority(directory);
  authority.create(2);
  authority.issue("registry", [REGISTRY], 2);
  const http = { addr: `${host.address}:443`, tls: { certificate: "registry.crt", key: "registry.key" } };
  const storage = { filesystem: { rootdirectory: directory } };
  writeFileSync(join(directory, "settings.json"), JSON.stringify({ version: "0.1", storage, http }));
  host.daemon("registry", ["docker-registry", "serve", "settings.json"], { cwd: directory });
}

/** Starts Kubernetes' control plane and its DNS, and writes `kubeconfig`. All parts share one token, which only a closed network allows. */
export async function startControlPlane(host: Host, kubeconfig: string): Promise<void> {
  const directory = join(host.site.directory, "control");
  const file = (name: string) => join(directory, name);
  mkdirSync(directory);
  const authority = new Authority(directory);
  authority.create(2);
  authority.issue("api", [host.address], 2);
  const token = randomBytes(16).toString("hex");
  writeFileSync(file("tokens"), `${token},admin,admin,system:masters\n`);
  const cluster = { server: `https://${host.address}:6443`, "certificate-authority": file("ca.crt") };
  const access = {
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name: "lab", cluster }],
    users: [{ name: "lab", user: { token } }],
    contexts: [{ name: "lab", context: { cluster: "lab", user: "lab" } }],
    "current-context": "lab",
  };
  writeFileSync(kubeconfig, JSON.stringify(access), { mode: 0o600 });
  const start = (program: string, values: Record<string, string>) =>
    host.daemon(program, [program, ...flags(values)], { cwd: directory });

  start("etcd", { "data-dir": file("etcd"), "unsafe-no-fsync": "true", "log-level": "warn" });
  const api = start("kube-apiserver", {
    "etcd-servers": "http://127.0.0.1:2379",
    "bind-address": host.address,
    "advertise-address": host.address,
    "tls-cert-file": file("api.crt"),
    "tls-private-key-file": file("api.key"),
    "token-auth-file": file("tokens"),
    "authorization-mode": "RBAC",
    "service-cluster-ip-range": SERVICE_NETWORK,
    "service-account-issuer": "lab",
    "service-account-key-file": file("api.crt"),
    "service-account-signing-key-file": file("api.key"),
    "kubelet-preferred-address-types": "InternalIP",
  });
  const ready = ["curl", "-sf", "--noproxy", "*", "--cacert", file("ca.crt"), `${cluster.server}/readyz`];
  await until(
    "the API server is ready",
    3 * WITHIN_MS,
    async () => !isAlive(api) || (await host.must(ready)) !== "",
    1_000,
  );
  if (!isAlive(api)) throw new Error(readFileSync(host.logFile("kube-apiserver"), "utf8").slice(-2_000));

  const alone = { kubeconfig, "leader-elect": "false", "secure-port": "0" };
  start("kube-scheduler", alone);
  start("kube-controller-manager", {
    ...alone,
    "service-account-private-key-file": file("api.key"),
    "root-ca-file": file("ca.crt"),
    // The default is a directory of the machine, which it would create.
    "flex-volume-plugin-dir": file("flex"),
  });
  // The lifetime of records and the cache are kubeadm's.
  const zone = `kubernetes cluster.local {\nkubeconfig ${kubeconfig} lab\nttl 30\n}\ncache 30`;
  writeFileSync(file("Corefile"), `cluster.local {\n${zone}\n}\n`);
  start("coredns", { conf: file("Corefile") });
}
