import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { isInstalled } from "../h2load.js";
import { freeBasePort } from "../ports.js";
import { Child, waitFor } from "../processes.js";
import { PASSWORD } from "../users.js";
import { type Run, run } from "./run.js";
import type { SmbPlace } from "./windows-client.js";

/** A Samba server of its own on loopback, with one share that everybody may write to. */
export interface Samba {
  /** Its configuration, which smbclient reads too. */
  readonly config: string;
  /** The directory that it shares. */
  readonly path: string;
  /** Runs commands of smbclient on the share. */
  client(commands: string): Promise<Run>;
  /** A share whose handles outlive their connections. */
  durable: SmbPlace;
  stop(): Promise<void>;
}

/** Runs commands of smbclient on a share, with every message signed or encrypted. */
export function smbclient(
  config: string,
  place: SmbPlace,
  protection: "sign" | "encrypt",
  commands: string,
): Promise<Run> {
  const { host, port, share, user, password } = place;
  const options = [
    "-s",
    config,
    "-p",
    String(port),
    "-U",
    `${user}%${password}`,
    `--client-protection=${protection}`,
  ];
  return run("smbclient", [...options, `//${host}/${share}`, "-c", commands]);
}

/** Writes the configuration and the one user of a server that shares `path`. */
export function configureSamba(
  directory: string,
  host: string,
  port: number,
  path: string,
): Pick<Samba, "config" | "durable"> {
  const at = (name: string) => {
    mkdirSync(join(directory, name), { recursive: true });
    return join(directory, name);
  };
  const config = join(at("."), "smb.conf");
  const places = ["private", "lock", "state", "cache", "pid"].map(
    (name) => `${name} directory = ${at(name)}`,
  );
  writeFileSync(
    config,
    [
      "[global]",
      "server role = standalone server",
      `interfaces = ${host}/24`,
      "bind interfaces only = yes",
      `smb ports = ${port}`,
      "disable netbios = yes",
      "disable spoolss = yes",
      "load printers = no",
      "map to guest = Bad User",
      ...places,
      `ncalrpc dir = ${at("ncalrpc")}`,
      `log file = ${join(directory, "log")}`,
      "[share]",
      `path = ${path}`,
      "read only = no",
      "guest ok = yes",
      "force user = root",
      "[durable]",
      "copy = share",
      ...["kernel oplocks", "kernel share modes", "posix locking"].map((name) => `${name} = no`),
      "",
    ].join("\n"),
  );
  // A user of this host, as Samba wants it.
  const user = userInfo().username;
  spawnSync("pdbedit", ["-s", config, "-a", "-t", "-u", user], { input: `${PASSWORD}\n${PASSWORD}\n` });
  return { config, durable: { host, port, share: "durable", user, password: PASSWORD } };
}

/** Null where Samba is not installed, or this user may not start it. */
export async function startSamba(directory: string): Promise<Samba | null> {
  if (process.getuid?.() !== 0 || !isInstalled("smbd") || !isInstalled("smbclient")) return null;
  const port = await freeBasePort([0]);
  const path = join(directory, "share");
  mkdirSync(path, { recursive: true });
  const { config, durable } = configureSamba(directory, "127.0.0.1", port, path);
  const server = new Child("smbd", "smbd", ["--foreground", "-s", config]);
  const client = (commands: string) =>
    run("smbclient", ["-s", config, "-p", String(port), "-N", "//127.0.0.1/share", "-c", commands]);
  await waitFor("Samba", [server], 20_000, () => client("ls"));
  return { config, path, client, durable, stop: () => server.stop() };
}
