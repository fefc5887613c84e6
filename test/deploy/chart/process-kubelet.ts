import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, openSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { bin } from "../../integration/cluster.js";
import { isAlive } from "../../lab/processes.js";
import type { ApiServer } from "./api-server.js";

interface Container {
  readonly name: string;
  readonly image: string;
  readonly command?: readonly string[];
  readonly args?: readonly string[];
  readonly env?: readonly { readonly name: string; readonly value?: string }[];
  readonly restartPolicy?: string;
}

export interface Pod {
  readonly metadata: {
    readonly name: string;
    readonly uid: string;
    readonly deletionTimestamp?: string;
    readonly labels: Readonly<Record<string, string>>;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly spec: {
    readonly nodeName?: string;
    readonly restartPolicy: string;
    readonly initContainers?: readonly Container[];
    readonly containers: readonly Container[];
  };
  readonly status: {
    readonly phase: string;
    readonly conditions?: readonly { type: string; status: string }[];
  };
}

export const isReady = ({ status }: Pod) =>
  status.conditions?.some((each) => each.type === "Ready" && each.status === "True") ?? false;

/** An image of this name cannot be pulled. Any other is this checkout. */
export const MISSING_IMAGE = "missing:1";
const SIGNALS = ["SIGINT", "SIGTERM"] as const;
const RESTART_MS = 1_000;

/**
 * Runs the containers of the chart's pods as processes, with directories for volumes and with ports of `[::1]` for Services. As a
 * kubelet does, it sends SIGTERM to a deleted pod and keeps it until its processes have ended. It leaves out the watchdog.
 */
export class ProcessKubelet {
  /** These pods do not run, as if their nodes were gone. */
  readonly dead = new Set<string>();
  /** By the pod's uid and the container's name. */
  private readonly started = new Map<string, { child: ChildProcess; atMs: number }>();
  private readonly signalled = new WeakSet<ChildProcess>();
  private loop: Promise<void> | undefined;
  private isClosed = false;

  /** `ports` has two for each ordinal. */
  constructor(
    private readonly api: ApiServer,
    private readonly ports: readonly number[],
  ) {}

  /** The containers have process groups of their own, so a signal that ends the test would leave them running. */
  private readonly onSignal = (signal: NodeJS.Signals) => {
    for (const { child } of this.started.values()) killGroup(child);
    process.kill(process.pid, signal);
  };

  start(): void {
    for (const signal of SIGNALS) process.once(signal, this.onSignal);
    mkdirSync(this.file("bin"));
    writeFileSync(this.file("bin", "holdfast"), `#!/bin/sh\nexec '${process.execPath}' '${bin}' "$@"\n`, {
      mode: 0o755,
    });
    this.loop = (async () => {
      for (; !this.isClosed; await sleep(500)) {
        const pods = await this.pods().catch(() => []);
        // A pod may change or go between the list and a request. The next round sees that.
        await Promise.allSettled(pods.map((pod) => this.sync(pod)));
      }
    })();
  }

  async close(): Promise<void> {
    this.isClosed = true;
    await this.loop;
    for (const signal of SIGNALS) process.off(signal, this.onSignal);
    for (const { child } of this.started.values()) killGroup(child);
  }

  async pods(): Promise<Pod[]> {
    return (await this.api.call<{ items: Pod[] }>("GET", "/pods")).items;
  }

  address(ordinal: number, kind: "grpc" | "http" = "grpc"): string {
    return `[::1]:${this.ports[2 * ordinal + (kind === "http" ? 1 : 0)]}`;
  }

  file(...names: string[]): string {
    return join(this.api.directory, ...names);
  }

  private async sync(pod: Pod): Promise<void> {
    const { metadata, spec, status } = pod;
    const path = `/pods/${metadata.name}`;
    if (spec.nodeName === undefined)
      return this.api.call("POST", `${path}/binding`, {
        metadata: { name: metadata.name },
        target: { name: "node" },
      });
    const inits = spec.initContainers?.filter(({ restartPolicy }) => restartPolicy === undefined) ?? [];
    const childOf = ({ name }: Container) => this.started.get(`${metadata.uid} ${name}`)?.child;
    const children = [...inits, ...spec.containers].flatMap((each) => childOf(each) ?? []);
    const isDead = this.dead.has(metadata.name);
    if (isDead) children.forEach(killGroup);
    if (metadata.deletionTimestamp !== undefined) {
      for (const child of children.filter((each) => !this.signalled.has(each))) {
        this.signalled.add(child);
        child.kill("SIGTERM");
      }
      if (isDead || children.some((child) => isAlive(child))) return;
      return this.api.call("DELETE", path, { gracePeriodSeconds: 0, preconditions: { uid: metadata.uid } });
    }
    const init = inits.find((each) => childOf(each)?.exitCode !== 0);
    if (!isDead)
      for (const container of init ? [init] : spec.containers) await this.keepRunning(pod, container);

    const isJob = spec.restartPolicy === "Never";
    const code = isJob ? (children[0]?.exitCode ?? null) : null;
    const phase = code === null ? "Running" : code === 0 ? "Succeeded" : "Failed";
    const ready = !isJob && !init && children.some((child) => isAlive(child)) && (await this.probe(pod));
    if (phase === status.phase && ready === isReady(pod)) return;
    const condition = {
      type: "Ready",
      status: ready ? "True" : "False",
      lastTransitionTime: new Date().toISOString(),
    };
    await this.api.call("PATCH", `${path}/status`, {
      metadata: { uid: metadata.uid },
      status: { phase, conditions: [condition] },
    });
  }

  /** A probe that times out changes nothing, since a kubelet too waits for several failures. */
  private probe(pod: Pod): Promise<boolean> {
    return fetch(`http://${this.address(ordinalOf(pod), "http")}/readyz`, {
      signal: AbortSignal.timeout(3_000),
    }).then(
      ({ ok }) => ok,
      (error: Error) => error.name === "TimeoutError" && isReady(pod),
    );
  }

  private async keepRunning(pod: Pod, container: Container): Promise<void> {
    const { name, uid, labels, annotations } = pod.metadata;
    const before = this.started.get(`${uid} ${container.name}`);
    const waits =
      before &&
      (isAlive(before.child) || pod.spec.restartPolicy === "Never" || Date.now() < before.atMs + RESTART_MS);
    if (waits || container.image === MISSING_IMAGE) return;
    const config =
      annotations?.["holdfast/config"] ??
      (
        await this.api.call<{ data: Record<string, string> }>(
          "GET",
          `/configmaps/${labels["app.kubernetes.io/instance"]}`,
        )
      ).data["node.yaml"];
    const local = (text = "") =>
      text
        .replaceAll(/[\w-]+-(\d)\.default\.svc\.cluster\.local:7([45])01/g, (_, ordinal, kind) =>
          this.address(Number(ordinal), kind === "5" ? "http" : "grpc"),
        )
        .replaceAll(/(?<=--endpoints=)[\w-]+:7401/g, this.address(1))
        .replaceAll("[::]:7401", this.address(ordinalOf(pod)))
        .replaceAll("[::]:7501", this.address(ordinalOf(pod), "http"))
        .replaceAll("/var/lib/holdfast", this.file(name))
        .replaceAll("/etc/holdfast/node.yaml", this.file(`${name}.yaml`));
    mkdirSync(this.file(name), { recursive: true });
    // In YAML, an address in brackets needs quotes.
    writeFileSync(this.file(`${name}.yaml`), local(config).replaceAll(/: (\[::1\]:\d+)$/gm, ': "$1"'));
    const variables = (container.env ?? []).map((each) => [each.name, local(each.value ?? name)]);
    const env = {
      ...Object.fromEntries(variables),
      HOME: this.file(),
      PATH: `${this.file("bin")}${delimiter}${process.env["PATH"]}`,
    };
    const [program = "", ...args] = [
      ...(container.command ?? [this.file("bin", "holdfast")]),
      ...(container.args ?? []),
    ].map((word) => local(word));
    const log = openSync(this.file(`${name}.out`), "a");
    const child = spawn(program, args, { env, detached: true, stdio: ["ignore", log, log] });
    // A container's other processes end with its first.
    child.once("exit", () => signalGroup(child));
    this.started.set(`${uid} ${container.name}`, { child, atMs: Date.now() });
  }
}

/** 0 for a Job's pod. */
const ordinalOf = ({ metadata }: Pod) => Number(metadata.labels["apps.kubernetes.io/pod-index"] ?? 0);

function killGroup(child: ChildProcess): void {
  if (isAlive(child)) signalGroup(child);
}

/** Each child is spawned as the leader of a group of its own. */
function signalGroup({ pid }: ChildProcess): void {
  try {
    if (pid !== undefined) process.kill(-pid, "SIGKILL");
  } catch {
    // The group has no process left.
  }
}
