import { type ChildProcess, execFile, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { openSync, readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { promisify } from "node:util";
import { Authority } from "../../../src/cli/certs/authority.js";
import { freePorts } from "../../integration/cluster.js";
import { flags } from "../../lab/kubernetes/control-plane.js";
import { end, WITHIN_MS } from "../../lab/processes.js";
import { until } from "../../until.js";

export const PROGRAMS = ["etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm"];

/** Kubernetes' API server and controllers on loopback. Nothing here runs a pod: see `ProcessKubelet`. */
export class ApiServer {
  private readonly token = randomBytes(16).toString("hex");
  private readonly children: ChildProcess[] = [];
  private port = 0;

  constructor(readonly directory: string) {}

  async start(): Promise<void> {
    const { directory, token } = this;
    const [client, peer, port = 0] = await freePorts(3);
    this.port = port;
    const authority = new Authority(directory);
    authority.create(2);
    authority.issue("api", ["127.0.0.1"], 2);
    writeFileSync(join(directory, "tokens"), `${token},admin,admin,system:masters\n`);
    const cluster = {
      server: `https://127.0.0.1:${port}`,
      "certificate-authority": join(directory, "ca.crt"),
    };
    const access = {
      ...{ apiVersion: "v1", kind: "Config", "current-context": "test" },
      clusters: [{ name: "test", cluster }],
      users: [{ name: "test", user: { token } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    };
    writeFileSync(join(directory, "kubeconfig"), JSON.stringify(access), { mode: 0o600 });
    const etcd = `http://127.0.0.1:${client}`;
    this.daemon("etcd", {
      ...{ "data-dir": "etcd", "unsafe-no-fsync": "true", "listen-peer-urls": `http://127.0.0.1:${peer}` },
      ...{ "listen-client-urls": etcd, "advertise-client-urls": etcd },
    });
    this.daemon("kube-apiserver", {
      ...{ "etcd-servers": etcd, "bind-address": "127.0.0.1", "secure-port": String(port) },
      ...{ "advertise-address": "127.0.0.1", "endpoint-reconciler-type": "none" },
      ...{ "tls-cert-file": "api.crt", "tls-private-key-file": "api.key", "token-auth-file": "tokens" },
      ...{ "service-account-key-file": "api.crt", "service-account-signing-key-file": "api.key" },
      ...{ "service-account-issuer": "test", "service-cluster-ip-range": "10.96.0.0/16" },
      "disable-admission-plugins": "ServiceAccount",
    });
    await until("the API server is ready", WITHIN_MS, () => this.call("GET", ""), 500);
    this.daemon("kube-controller-manager", {
      ...{
        kubeconfig: "kubeconfig",
        "leader-elect": "false",
        "secure-port": "0",
        "flex-volume-plugin-dir": "flex",
      },
      controllers: "statefulset,job,resourcequota,garbagecollector",
    });
  }

  /** A request below the namespace `default`. */
  call<T>(method: string, path: string, body?: object): Promise<T> {
    const headers = {
      authorization: `Bearer ${this.token}`,
      "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json",
      "content-length": Buffer.byteLength(body ? JSON.stringify(body) : ""),
    };
    const ca = readFileSync(join(this.directory, "ca.crt"));
    const options = {
      host: "127.0.0.1",
      port: this.port,
      path: `/api/v1/namespaces/default${path}`,
      method,
      headers,
      ca,
    };
    return new Promise((resolve, reject) => {
      request(options, (response) => {
        const isOk = (response.statusCode ?? 500) < 300;
        json(response).then(
          (reply) => (isOk ? resolve(reply as T) : reject(new Error(JSON.stringify(reply)))),
          reject,
        );
      })
        .on("error", reject)
        .end(body && JSON.stringify(body));
    });
  }

  /** Runs commands with `helm` and `kubectl`. Rejects with all that they have printed. */
  async shell(commands: string): Promise<string> {
    const cwd = this.directory;
    const env = { PATH: process.env["PATH"], HOME: cwd, KUBECONFIG: join(cwd, "kubeconfig") };
    const running = promisify(execFile)("bash", ["-eo", "pipefail", "-c", commands], { cwd, env });
    const { stdout } = await running.catch((error: Error & { stdout: string }) => {
      throw new Error(`${error.message}${error.stdout}`);
    });
    return stdout;
  }

  async close(): Promise<void> {
    await Promise.all(this.children.map((child) => end(child, "SIGKILL")));
  }

  private daemon(program: string, values: Record<string, string>): void {
    const log = openSync(join(this.directory, `${program}.log`), "a");
    this.children.push(
      spawn(program, flags(values), {
        cwd: this.directory,
        env: { PATH: process.env["PATH"] },
        stdio: ["ignore", log, log],
      }),
    );
  }
}
