/** Has a release write the files of host-files.ts. It starts no node. */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { serviceDirectory } from "../../service-user.js";
import { quietRuntime } from "../directory.js";
import {
  CLIENT_ADDRESSES,
  type HostFiles,
  HOST_FILES,
  importTree,
  mountPointsOf,
  STORAGE_CLIENTS,
} from "../host-files.js";
import type { Command } from "../office.js";
import { expectedOf, recordingOf } from "../recorded.js";
import { moduleOf } from "../release-program.js";

export async function recordHost(commit: string, program: string): Promise<void> {
  const directory = realpathSync(serviceDirectory("holdfast-record-"));
  // `init` would link its context file into the caller's home.
  const env = { ...process.env, HOME: directory, XDG_CONFIG_HOME: directory };
  const command: Command = (args) =>
    execFileSync(process.execPath, [join(program, "bin", "holdfast.js"), ...args], {
      cwd: directory,
      env,
      encoding: "utf8",
    });
  const read = (path: string) => readFileSync(join(directory, path), "utf8");
  try {
    const { HostMountPoint } = await moduleOf<typeof import("../../../src/fence/mount-point.js")>(
      program,
      "fence/mount-point.js",
    );
    const { version } = expectedOf(commit);
    for (const [i, path] of mountPointsOf(version).entries()) {
      const isFirst = version > HOST_FILES ? [i === 0] : [];
      const args = [path, ...isFirst, directory, quietRuntime] as Parameters<typeof HostMountPoint.open>;
      await (await HostMountPoint.open(...args)).setClients(STORAGE_CLIENTS);
    }
    const ofClients = readdirSync(directory).map((name) => [name, read(name)] as const);

    const root = join(directory, "imported");
    importTree(command, root, join(directory, "undo"));

    const hosts = Object.entries(CLIENT_ADDRESSES).flatMap(([name, address], i) => [
      ...["--host", `${name}=192.0.2.${i + 1}`],
      ...["--client-address", `${name}=${address}`],
    ]);
    command(["init", ...hosts, "--storage", "ceph", "--share", "demo", "--vip", "198.51.100.10"]);

    const files = {
      ...Object.fromEntries(ofClients),
      undo: read("undo"),
      "cluster.yaml": read("holdfast-cluster/cluster.yaml"),
      "node.yaml": read("holdfast-cluster/n1/node.yaml"),
    };
    writeFileSync(
      recordingOf(commit).host,
      `${JSON.stringify({ root, files } satisfies HostFiles, null, 1)}\n`,
    );
  } finally {
    rmSync(directory, { recursive: true });
  }
}
