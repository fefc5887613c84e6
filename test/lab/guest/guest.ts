import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { chmodSync, copyFileSync, mkdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { until } from "../../until.js";
import { forClients } from "../addresses.js";
import type { Host } from "../host.js";
import { CHECKOUT, type Network } from "../network.js";
import { isAlive, outputOf, type Result, WITHIN_MS } from "../processes.js";
import { kernelDirectory, type KernelKind } from "./kernels.js";

export interface GuestOptions {
  readonly kernel: KernelKind;
  /** Each further guest of a lab needs a name and an address of its own. */
  readonly name?: string;
  readonly address?: string;
  /** Also holds every file that the guest writes outside `shared`. */
  readonly memoryMb?: number;
  /** Makes systemd the first process, without the services that the machine has enabled. */
  readonly systemd?: boolean;
}

export interface GuestRunOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  readonly timeoutMs?: number;
}

/** A command that runs in the guest. */
export interface GuestJob {
  /** Its standard input and, as text, its standard output. */
  readonly stdio: Socket;
  /** A command that a signal ended has the code 128 plus the signal's number. */
  readonly result: Promise<Result>;
}

const COMMAND_PORT = 7000;
const BOOT_WITHIN_MS = 300_000;

/** The programs that a guest needs on the machine, and their Debian packages. */
export function guestPrograms(kernel: KernelKind): Record<string, string> {
  const qemu = kernel === "qemu" ? { "qemu-system-x86_64": "qemu-system-x86", xz: "xz-utils" } : {};
  return { busybox: "busybox-static", depmod: "kmod", "apt-get": "apt", ...qemu };
}

function quoted(word: string): string {
  return `'${word.replaceAll("'", `'\\''`)}'`;
}

function machineCommand(
  kind: KernelKind,
  directory: string,
  memoryMb: number,
  variables: string[],
): string[] {
  const kernel = join(directory, "kernel");
  if (kind === "uml") {
    // Each system call of the guest is a switch between two processes, which is far cheaper on one CPU. This takes the one
    // that the scheduler chose for this process (field 39 in proc_pid_stat(5)), so that guests spread.
    const cpu = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1)?.split(" ")[36] ?? "0";
    return [
      ...[
        "env",
        "TMPDIR=/dev/shm",
        "taskset",
        "--cpu-list",
        cpu,
        `${kernel}/kernel`,
        `mem=${memoryMb}M`,
        "uml_dir=/run",
      ],
      ...["root=/dev/root", "rootfstype=hostfs", "rootflags=/", "ro", `init=${directory}/init`],
      ...["vec0:transport=tap,ifname=tap0,gro=1", "con=null", "con0=null,fd:1", ...variables],
    ];
  }
  const exported = (tag: string, path: string) =>
    `local,mount_tag=${tag},path=${path},security_model=none,multidevs=remap`;
  const parameters = [
    "console=ttyS0",
    "loglevel=4",
    "panic=-1",
    "mitigations=off",
    "cryptomgr.notests",
    ...variables,
  ];
  return [
    ...["qemu-system-x86_64", "-accel", "tcg", "-m", `${memoryMb}M`, "-nodefaults", "-no-reboot"],
    ...[
      "-display",
      "none",
      "-serial",
      "stdio",
      "-kernel",
      `${kernel}/kernel`,
      "-initrd",
      `${kernel}/initramfs`,
    ],
    ...["-append", parameters.join(" ")],
    ...[
      "-virtfs",
      `${exported("root", "/")},readonly=on`,
      "-virtfs",
      exported("shared", `${directory}/shared`),
    ],
    ...[
      "-netdev",
      "tap,id=net,ifname=tap0,script=no,downscript=no",
      "-device",
      "virtio-net-pci,netdev=net,romfile=",
    ],
  ];
}

/**
 * A machine with a Linux kernel of its own on the lab's switch, for the kernel's NFS, SMB and CephFS code. It has the programs
 * and files of the lab's hosts; what it changes stays in its memory. Modules load on demand. It ends with the lab.
 */
export class Guest {
  /** Has the same path in the guest and here, and both can write to it. */
  readonly shared: string;
  #jobs = 0;

  private constructor(
    /** Runs the guest: its `freeze`, `thaw` and `cable` act on the guest. */
    readonly host: Host,
    private readonly machine: ChildProcess,
    directory: string,
  ) {
    this.shared = join(directory, "shared");
    // One listener for each command that runs.
    machine.setMaxListeners(0);
  }

  /** Boots a guest. This process must be in the lab's network, as it is once a `Lab` has started. */
  static async start(network: Network, options: GuestOptions): Promise<Guest> {
    const { kernel, name = "guest", address: given = "10.77.0.30", memoryMb = 1024 } = options;
    // With two networks it is a client.
    const [address, card] = network.networks.includes("clients")
      ? [forClients(given), "eth1"]
      : [given, "eth0"];
    const directory = join(network.directory, name);
    for (const each of ["shared", "memory"]) mkdirSync(join(directory, each), { recursive: true });
    symlinkSync(await kernelDirectory(kernel), join(directory, "kernel"));
    copyFileSync(join(CHECKOUT, "test", "lab", "guest", "init.sh"), join(directory, "init"));
    chmodSync(join(directory, "init"), 0o755);
    const host = await network.add(name, address);
    const wiring = ["address flush scope global", "link add br0 type bridge", "tuntap add tap0 mode tap"];
    wiring.push(`link set ${card} master br0`, "link set tap0 master br0 up", "link set br0 up");
    await host.must(["ip", "-batch", "-"], { input: `${wiring.join("\n")}\n` });
    const variables = Object.entries({
      DIRECTORY: directory,
      KERNEL: kernel,
      NAME: name,
      ADDRESS: address,
      MAC: host.mac.replace(/^02/, "06"),
      PORT: COMMAND_PORT,
      INIT: options.systemd ? "systemd" : "bash",
    }).map(([key, value]) => `GUEST_${key}=${value}`);
    const machine = host.daemon("console", machineCommand(kernel, directory, memoryMb, variables));
    const guest = new Guest(host, machine, directory);
    await guest.#untilBooted();
    return guest;
  }

  async #untilBooted(): Promise<void> {
    const isOver = async () =>
      !isAlive(this.machine) || (await this.run(["true"], { timeoutMs: 10_000 })).code === 0;
    const isUp = await until("the guest boots", BOOT_WITHIN_MS, isOver).catch(() => false);
    if (!isUp || !isAlive(this.machine)) throw new Error(`the guest did not boot:\n${this.console()}`);
  }

  /** The end of the kernel's console. */
  console(lines = 30): string {
    return readFileSync(this.host.logFile("console"), "utf8").split("\n").slice(-lines).join("\n");
  }

  /** Starts a command as root. After `timeoutMs` its result rejects, and the command is left to itself. */
  spawn(
    command: readonly string[],
    { env = {}, cwd = "/", timeoutMs = WITHIN_MS }: GuestRunOptions = {},
  ): GuestJob {
    const [stderr, code] = ["stderr", "code"].map((name) => join(this.shared, `.${name}-${this.#jobs}`)) as [
      string,
      string,
    ];
    this.#jobs++;
    const words = ["env", `--chdir=${cwd}`, ...Object.entries(env).map((pair) => pair.join("=")), ...command];
    const stdio = connect({ host: this.host.address, port: COMMAND_PORT, noDelay: true }).setEncoding("utf8");
    // Bash reads no further than this line, so the rest of the connection is the command's input.
    stdio.write(`${words.map(quoted).join(" ")} 2>${stderr}; echo $? >${code}; exit\n`);
    let stdout = "";
    stdio.on("data", (text: string) => (stdout += text));
    const fail = (why: string) => stdio.destroy(new Error(`${command.join(" ")}: ${why}\n${stdout}`));
    const timer = Number.isFinite(timeoutMs)
      ? setTimeout(fail, timeoutMs, `not within ${timeoutMs} ms`)
      : undefined;
    const onExit = () => fail(`the guest has ended\n${this.console()}`);
    this.machine.once("exit", onExit);
    const result = once(stdio, "end")
      .then(() => ({
        code: Number(readFileSync(code, "utf8")),
        signal: null,
        stdout,
        stderr: readFileSync(stderr, "utf8"),
      }))
      .finally(() => {
        clearTimeout(timer);
        this.machine.off("exit", onExit);
        stdio.destroy();
        for (const file of [stderr, code]) rmSync(file, { force: true });
      });
    return { stdio, result };
  }

  /** Runs a command to its end, whatever its exit code. A background process must redirect its output, or this waits for it. */
  run(
    command: readonly string[],
    options: GuestRunOptions & { readonly input?: string } = {},
  ): Promise<Result> {
    const { stdio, result } = this.spawn(command, options);
    stdio.end(options.input ?? "");
    return result;
  }

  /** Runs a command that must succeed; returns its standard output. */
  async must(
    command: readonly string[],
    options: GuestRunOptions & { readonly input?: string } = {},
  ): Promise<string> {
    return outputOf(command, await this.run(command, options));
  }
}
