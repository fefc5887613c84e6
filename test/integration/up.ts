/** Runs `holdfast up` on free ports. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { isFree } from "../../src/cli/free-port.js";
import { bin, ended, freePorts, until } from "./cluster.js";

/** Above the base port, as the manual tells them. */
export const Offset = { GRPC: 0, HTTP: 100, SMB: 200, WEBDAV: 300, CONSOLE: 400 } as const;
export const NODES = [0, 1, 2];

async function freeBase(): Promise<number> {
  for (;;) {
    const [base = 0] = await freePorts(1);
    const ports = Object.values(Offset).flatMap((offset) => NODES.map((node) => base + offset + node));
    if ((await Promise.all(ports.map((port) => isFree(port)))).every(Boolean)) return base;
  }
}

export interface Up {
  readonly base: number;
  readonly password: string;
  /** What it has printed when the nodes were ready. */
  readonly said: string;
  readonly stop: () => Promise<unknown>;
}

export async function startUp(directory: string): Promise<Up> {
  const base = await freeBase();
  const up = spawn(process.execPath, [bin, "up", "--base-port", String(base)], { cwd: directory });
  const end = ended(up);
  const stop = () => {
    up.kill("SIGTERM");
    return end;
  };
  let said = "";
  up.stdout.on("data", (text: string) => (said += text));
  await until("up says what to try", 120_000, () => said.includes("Ctrl-C") || up.exitCode !== null).catch(
    stop,
  );
  if (!said.includes("Ctrl-C")) assert.fail(`up has not started: ${(await end).stderr}`);
  return { base, said, stop, password: readFileSync(join(directory, "data/demo-password"), "utf8").trim() };
}
