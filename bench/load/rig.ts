import assert from "node:assert/strict";
import { type ChildProcess, fork } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type HoldfastCluster, startHoldfast } from "../holdfast-cluster.js";
import type { CLIENTS } from "./clients.js";

type Clients = typeof CLIENTS;
type Arguments<Name extends keyof Clients> =
  Parameters<Clients[Name]> extends [string[], ...infer Rest] ? Rest : never;
type Remote<Methods> = {
  [Name in keyof Methods]: Methods[Name] extends (...parameters: infer P) => infer R
    ? (...parameters: P) => Promise<Awaited<R>>
    : never;
} & { readonly kill: () => void };

const WITHIN_MS = 120_000;

/** A new cluster, and the programs beside it. */
export class Rig {
  readonly #children: ChildProcess[] = [];

  private constructor(readonly cluster: HoldfastCluster) {}

  static async run<T>(use: (rig: Rig) => Promise<T>): Promise<T> {
    const directory = mkdtempSync(join(tmpdir(), "holdfast-load-"));
    try {
      const rig = new Rig(await startHoldfast(directory, process.env["PROFILE"] || null));
      try {
        return await use(rig);
      } finally {
        for (const child of rig.#children) child.kill("SIGKILL");
        await Promise.all(rig.nodes.map((node) => node.stop(process.env["PROFILE"] ? 20_000 : 0)));
      }
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  }

  get nodes() {
    return [this.cluster.leader, ...this.cluster.followers];
  }

  /** Starts a program that calls this node first. 0 is the leader. */
  async start<Name extends keyof Clients>(
    name: Name,
    at: number,
    ...parameters: Arguments<Name>
  ): Promise<Remote<Awaited<ReturnType<Clients[Name]>>>> {
    const { addresses } = this.cluster;
    const child = fork(join(import.meta.dirname, "client-main.js"), { execArgv: [] });
    this.#children.push(child);
    const calls: { resolve(result: unknown): void; reject(error: Error): void }[] = [];
    child.on("message", ([id, result]: [number, unknown]) => calls[id]?.resolve(result));
    child.on("exit", () => calls.forEach((call) => call.reject(new Error(`the ${name} has ended`))));
    const call = (method: string, ...given: unknown[]) =>
      new Promise((resolve, reject) =>
        child.send([calls.push({ resolve, reject }) - 1, method, given], (error) => error && reject(error)),
      );
    const first = at % addresses.length;
    await call(name, [...addresses.slice(first), ...addresses.slice(0, first)], ...parameters);
    const own = { then: undefined, kill: () => void child.kill("SIGKILL") };
    return new Proxy(own, {
      get: (_, method: string): unknown =>
        method in own ? Reflect.get(own, method) : call.bind(null, method),
    }) as never;
  }

  /** The highest value among the nodes. */
  async metric(name: string): Promise<number> {
    const values = this.cluster.http.map(async (address) => {
      const text = await (await fetch(`http://${address}/metrics`)).text();
      return Number(new RegExp(`^holdfast_${name}\\b\\S* (\\S+)`, "m").exec(text)?.[1] ?? assert.fail(name));
    });
    return Math.max(...(await Promise.all(values)));
  }
}

/** How many seconds it takes until something is done. */
export async function secondsUntil(what: string, isDone: () => Promise<boolean>): Promise<number> {
  const beganMs = performance.now();
  while (!(await isDone())) {
    assert.ok(performance.now() - beganMs < WITHIN_MS, `not within ${WITHIN_MS} ms: ${what}`);
    await sleep(20);
  }
  return (performance.now() - beganMs) / 1_000;
}
