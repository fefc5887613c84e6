import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { type Ended, ended, freePorts, TestCluster } from "../integration/cluster.js";

export const PASSWORD = "A-password-2026";

/** One node process with every protocol. */
export interface AclNode {
  readonly cluster: TestCluster;
  readonly ports: { readonly smb: number; readonly dav: number; readonly console: number };
}

/** `settings`: `users` and `shares`, made in the cluster's directory. The caller destroys the cluster. */
export async function startAclNode(settings: (cluster: TestCluster) => Promise<object>): Promise<AclNode> {
  const cluster = await TestCluster.create(1);
  try {
    const [smb = 0, dav = 0, console = 0] = await freePorts(3);
    const { name, raftId, grpc, http, data, config } = cluster.node("n1");
    const whole = {
      name,
      data,
      cluster: { id: "office", members: [{ name, raftId, grpc, http }] },
      smb: { listen: `127.0.0.1:${smb}` },
      dav: { listen: `127.0.0.1:${dav}` },
      console: { listen: `127.0.0.1:${console}`, operators: ["anna"] },
      // A loaded machine must not cost the node its lease.
      options: { leaseMs: 30_000 },
      ...(await settings(cluster)),
    };
    writeFileSync(config, JSON.stringify(whole));
    cluster.startAll();
    await cluster.untilReady();
    return { cluster, ports: { smb, dav, console } };
  } catch (error) {
    await cluster.destroy();
    throw error;
  }
}

export function runProgram([program = "", ...args]: readonly string[], input = ""): Promise<Ended> {
  const child = spawn(program, args);
  child.stdin.on("error", () => {}).end(input);
  return ended(child);
}

/** The output of a program that has to succeed. */
export async function outputOf(running: Promise<Ended>): Promise<string> {
  const { code, stdout, stderr } = await running;
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}
