/** The examples of key servers as processes, and nginx in front of them. The benchmarks use these too. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { until } from "../until.js";

export const NGINX = "/usr/sbin/nginx";
const WITHIN_MS = 60_000;

export const pathInCheckout = (path: string) => fileURLToPath(new URL(`../../../${path}`, import.meta.url));

const isRunning = (child: ChildProcess) => child.exitCode === null && child.signalCode === null;

/** Resolves with its exit code, or its signal. */
export async function end(
  child: ChildProcess,
  signal: NodeJS.Signals = "SIGKILL",
): Promise<number | string | null> {
  if (isRunning(child) && child.kill(signal))
    await once(child, "exit", { signal: AbortSignal.timeout(WITHIN_MS) });
  return child.exitCode ?? child.signalCode;
}

/** A program that takes NAME PORT and more arguments, and prints a line when it listens. */
export class ExampleServer {
  #child: ChildProcess | undefined;

  constructor(
    private readonly program: string,
    private readonly endpoints: string,
    readonly name: string,
    readonly port: number,
    private readonly more: readonly string[] = [],
  ) {}

  async start(): Promise<this> {
    const child = spawn(
      process.execPath,
      [pathInCheckout(this.program), this.name, String(this.port), ...this.more],
      {
        env: { ...process.env, HOLDFAST_ENDPOINTS: this.endpoints },
        stdio: ["ignore", "pipe", "inherit"],
      },
    );
    this.#child = child;
    await Promise.race([once(child.stdout, "data"), once(child, "exit")]);
    assert.ok(isRunning(child), `${this.name} has ended at its start`);
    return this;
  }

  pause(): void {
    this.#child?.kill("SIGSTOP");
  }

  resume(): void {
    this.#child?.kill("SIGCONT");
  }

  async end(signal?: NodeJS.Signals): Promise<number | string | null> {
    return this.#child === undefined ? null : end(this.#child, signal);
  }
}

/** The configuration that the guide recommends, with these ports for its own. */
export function guidesNginx(port: number, upstreams: readonly number[]): string {
  const page = readFileSync(pathInCheckout("docs/coding/highly-available-server.md"), "utf8");
  const block =
    /```nginx\n([^]*?)```/.exec(page)?.[1] ?? assert.fail("the guide has no configuration for nginx");
  return block.replaceAll(/\b880(\d)\b/g, (_, i) => String([port, ...upstreams][Number(i)]));
}

/** `http`: what stands in that block. Resolves once nginx listens at `port`. */
export async function startNginx(directory: string, port: number, http: string): Promise<ChildProcess> {
  mkdirSync(directory, { recursive: true });
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (kind) => `${kind}_temp_path ${kind};`,
  );
  writeFileSync(
    join(directory, "nginx.conf"),
    `daemon off; master_process off; pid nginx.pid; user ${process.getuid?.() === 0 ? "root" : "nobody"}; events {}
     http { access_log off; ${temporary.join(" ")} ${http} }`,
  );
  const nginx = spawn(NGINX, ["-p", directory, "-e", "error.log", "-c", "nginx.conf"], { stdio: "inherit" });
  await until("nginx listens", WITHIN_MS, async () => {
    const socket = connect(port, "127.0.0.1");
    await once(socket, "connect");
    return socket.destroy();
  });
  return nginx;
}
