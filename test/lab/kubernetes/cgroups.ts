import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { succeed } from "../../package/npm.js";

/** The hierarchies of cgroup v1 that the kubelet wants, as `mount -o` names them. */
export const HIERARCHIES = [
  ...["cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "blkio", "pids"],
  "name=systemd",
];

export const directoryOf = (hierarchy: string) => join("/sys/fs/cgroup", hierarchy.replace("name=", ""));

export const hasCgroupsV1 = () => HIERARCHIES.every((each) => existsSync(join(directoryOf(each), "tasks")));

/** A cgroup in each hierarchy, below that of this process, whose limits therefore still hold. */
export class Cgroup {
  private readonly paths: string[];

  constructor(name: string) {
    const own = readFileSync("/proc/self/cgroup", "utf8")
      .split("\n")
      .map((line) => line.split(":"));
    this.paths = HIERARCHIES.map((hierarchy) => {
      const [, , parent = ""] = own.find(([, names]) => names === hierarchy) ?? [];
      const path = join(directoryOf(hierarchy), parent, name);
      mkdirSync(path);
      // A new cpuset has no CPU and no memory, and so takes no process.
      if (hierarchy === "cpuset")
        for (const file of ["cpuset.cpus", "cpuset.mems"])
          writeFileSync(join(path, file), readFileSync(join(path, "..", file)));
      // A cgroup competes as one process does, and this one has several that matter.
      if (hierarchy === "cpu") writeFileSync(join(path, "cpu.shares"), "2048");
      return path;
    });
  }

  /** The words that run a command in it. */
  around(command: readonly string[]): string[] {
    const moves = this.paths.map((path) => `echo $$ >'${path}/cgroup.procs'`);
    return ["sh", "-ec", `${moves.join("; ")}; exec "$@"`, "sh", ...command];
  }

  /** Stops all its processes, or lets them go on. Frozen processes cannot be killed. */
  setFrozen(isFrozen: boolean): void {
    const path = this.paths[HIERARCHIES.indexOf("freezer")] as string;
    writeFileSync(join(path, "freezer.state"), isFrozen ? "FROZEN" : "THAWED");
  }

  /** Its processes must have ended. */
  async remove(): Promise<void> {
    await succeed("/", "find", ...this.paths, "-type", "d", "-delete");
  }
}
