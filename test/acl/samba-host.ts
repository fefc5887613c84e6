// A real Samba server on loopback. Its Unix accounts, PAM and /etc/samba exist only in mount namespaces. Needs root.
import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { ntHash } from "../../src/auth/users/passwords.js";
import { bin, type Ended, ended, freePorts, until } from "../integration/cluster.js";
import { giveToService, SERVICE_ID, serviceDirectory } from "../service-user.js";
import { type AclNode, outputOf, PASSWORD, runProgram, startAclNode } from "./acl-node.js";

export interface UnixAccount {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  /** With a home directory, the account has a shell too. */
  readonly home?: string;
  /** The fields of shadow(5) after the password. */
  readonly aging?: string;
  /** Of smbpasswd(5). Null: it has no Samba account. */
  readonly flags?: string | null;
  /** Seconds since 1970. 0: the password must be changed. */
  readonly passwordSet?: number;
}

export interface UnixGroup {
  readonly name: string;
  readonly gid: number;
  readonly members: readonly string[];
}

export interface Finding {
  readonly path: string;
  readonly reason: string;
}

export interface SambaImport {
  readonly shares: readonly ({ readonly name: string } & Record<string, unknown>)[];
  readonly leftOut: readonly { readonly name: string; readonly reason: string }[];
  readonly notes: readonly string[];
}

export interface FilesImport {
  readonly fromSamba: number;
  readonly done: number;
  readonly problems: readonly Finding[];
  readonly notes: readonly Finding[];
}

const PRIVATE = ["passwd", "group", "shadow", "hosts", "samba", "pam.d"];
const PLACES = [
  "private dir",
  "lock directory",
  "state directory",
  "cache directory",
  "pid directory",
  "ncalrpc dir",
];

const pathOfPlace = (place: string) => `state/${place.replace(" ", "-")}`;

export class SambaHost {
  private smbd: { readonly child: ChildProcess; readonly ended: Promise<Ended> } | undefined;

  private constructor(
    readonly directory: string,
    readonly port: number,
  ) {}

  static async create(accounts: readonly UnixAccount[], groups: readonly UnixGroup[]): Promise<SambaHost> {
    const [port = 0] = await freePorts(1);
    const host = new SambaHost(serviceDirectory("holdfast-samba-"), port);
    for (const directory of ["samba", "pam.d", "usershares", ...PLACES.map(pathOfPlace)])
      host.mkdir(directory);
    const all: UnixAccount[] = [
      { name: "root", uid: 0, gid: 0, flags: null },
      { name: "nobody", uid: 65534, gid: 65534, flags: null },
      { name: "holdfast", uid: SERVICE_ID, gid: SERVICE_ID, flags: null },
      ...accounts,
    ];
    const hash = ntHash(PASSWORD).toString("hex").toUpperCase();
    const files = {
      passwd: all.map(
        ({ name, uid, gid, home }) => `${name}:x:${uid}:${gid}::${home ? `${home}:/bin/sh` : "/:/bin/false"}`,
      ),
      shadow: all.map(({ name, aging = "19000::::::" }) => `${name}:*:${aging}`),
      group: ["root:x:0:", ...groups.map(({ name, gid, members }) => `${name}:x:${gid}:${members.join()}`)],
      hosts: [`127.0.0.1 localhost files ${hostname()}`],
      "pam.d/samba": ["account required pam_unix.so", "session required pam_permit.so"],
      "pam.d/other": ["account required pam_deny.so"],
      smbpasswd: all.flatMap(({ name, uid, flags = "U", passwordSet = 1_700_000_000 }) => {
        const changed = passwordSet.toString(16).toUpperCase().padStart(8, "0");
        return flags === null
          ? []
          : `${name}:${uid}:${"X".repeat(32)}:${hash}:[${flags.padEnd(11)}]:LCT-${changed}:`;
      }),
    };
    for (const [name, lines] of Object.entries(files))
      writeFileSync(host.path(name), `${lines.join("\n")}\n`);
    host.configure("");
    await outputOf(host.run("pdbedit", "--import", `smbpasswd:${host.path("smbpasswd")}`));
    return host;
  }

  /** What every configuration of this host begins with. */
  get global(): string {
    const places = PLACES.map((place) => `${place} = ${this.directory}/${pathOfPlace(place)}\n`);
    return `[global]\n${places.join("")}netbios name = FILES\nusershare path = ${this.directory}/usershares\n`;
  }

  /** Writes smb.conf. `text` begins in [global]. */
  configure(text: string | Buffer): void {
    const server =
      `interfaces = 127.0.0.1/8\nbind interfaces only = yes\nsmb ports = ${this.port}\ndisable netbios = yes\nload printers = no\n` +
      `printcap name = /dev/null\ndisable spoolss = yes\nlog file = ${this.directory}/log\nobey pam restrictions = yes\n`;
    writeFileSync(
      this.path("samba/smb.conf"),
      Buffer.concat([this.global + server, text].map((part) => Buffer.from(part))),
    );
  }

  path(...parts: string[]): string {
    return join(this.directory, ...parts);
  }

  mkdir(path: string): string {
    mkdirSync(this.path(path), { recursive: true });
    return this.path(path);
  }

  /** The command line that runs a command on this host, in its directory. */
  inside(...command: string[]): string[] {
    const mounts = PRIVATE.map((name) => `mount --bind ${name} /etc/${name}`).join(" && ");
    const script = `cd "$0" && ${mounts} && exec "$@"`;
    return [
      "unshare",
      "--mount",
      "--pid",
      "--fork",
      "--mount-proc",
      "--kill-child",
      "sh",
      "-c",
      script,
      this.directory,
      ...command,
    ];
  }

  run(...command: string[]): Promise<Ended> {
    return runProgram(this.inside(...command));
  }

  holdfast(...args: string[]): Promise<Ended> {
    return this.run(process.execPath, bin, ...args);
  }

  /** The same after a shell command that mounts something. */
  holdfastAfter(mounting: string, ...args: string[]): Promise<Ended> {
    return this.run("sh", "-c", `${mounting} && exec "$@"`, "sh", process.execPath, bin, ...args);
  }

  /** Writes the file `users` too. */
  importSamba(): Promise<SambaImport> {
    return documentOf(this.holdfast("import", "samba", "--users", "users", "--apply", "-o", "json"));
  }

  importFiles(share: string): Promise<FilesImport> {
    return documentOf(
      this.holdfast("import", "files", share, "--undo", `${share}.acl`, "--apply", "-o", "json"),
    );
  }

  /** A node with what the import has printed and written. The caller destroys its cluster. */
  startNode({ shares }: SambaImport): Promise<AclNode> {
    giveToService(this.path("users"));
    return startAclNode(async () => ({ users: this.path("users"), shares }));
  }

  smbclient(port: number, share: string, user: string, commands: string): Promise<Ended> {
    const server = [`//127.0.0.1/${share}`, "-p", `${port}`, "-t", "100"];
    return this.run("smbclient", ...server, "-U", `${user}%${PASSWORD}`, "-c", commands);
  }

  async startSamba(): Promise<void> {
    const [program = "", ...args] = this.inside("smbd", "--foreground", "--no-process-group");
    const child = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"] });
    this.smbd = { child, ended: ended(child) };
    const listening = `:${this.port.toString(16).toUpperCase().padStart(4, "0")} 00000000:0000 0A`;
    await until("Samba listens", 60_000, async () =>
      readFileSync("/proc/net/tcp", "utf8").includes(listening),
    );
  }

  async stopSamba(): Promise<void> {
    this.smbd?.child.kill("SIGKILL");
    await this.smbd?.ended;
  }

  async destroy(): Promise<void> {
    await this.stopSamba();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** What an import has printed as JSON. It may have ended with the exit code for losses. */
export async function documentOf<T>(running: Promise<Ended>): Promise<T> {
  const { code, stdout, stderr } = await running;
  if (code !== 0 && code !== 3) throw new Error(`exit code ${code}: ${stdout}${stderr}`);
  return JSON.parse(stdout) as T;
}
