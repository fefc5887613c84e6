import { spawnSync, type SpawnSyncOptions } from "node:child_process";
import { BlockList, createServer, isIPv6 } from "node:net";
import { networkInterfaces } from "node:os";
import type { NodeConfig } from "../../node/config.js";
import { parseAddress } from "../../wire/address.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";

/** This host is not as a command needs it; exit code 5. */
export function unfit(message: string, next: string): HoldfastError {
  return new HoldfastError(ErrorCode.PRECONDITION_FAILED, message, { next });
}

const PROGRAM_WITHIN_MS = 300_000;
/** For a program that looks at the shared storage, which may hang. */
export const STORAGE_LIMIT = { timeout: 60_000, killSignal: "SIGKILL" } as const;

/** Runs a program to its end. `why` is the last line of its errors. */
export function attempt([program = "", ...args]: readonly string[], options: SpawnSyncOptions = {}) {
  const { status, stdout, stderr, error } = spawnSync(program, args, {
    cwd: "/",
    timeout: PROGRAM_WITHIN_MS,
    // Not every distribution has these on root's PATH after su.
    env: { ...process.env, PATH: `${process.env["PATH"]}:/usr/sbin:/sbin` },
    ...options,
    encoding: "utf8",
  });
  const why = error?.message ?? (stderr.trim().split("\n").at(-1) || `exit code ${status}`);
  return { ok: status === 0, stdout: error ? "" : stdout, why };
}

/** The output of a program that must succeed. */
export function run(command: readonly string[]): string {
  const { ok, stdout, why } = attempt(command);
  if (ok) return stdout;
  throw new Error(`${command.join(" ")}: ${why.replace(/\.$/, "")}`);
}

export function ownAddresses() {
  return Object.entries(networkInterfaces()).flatMap(([name, all = []]) =>
    all.map((each) => ({ name, ...each })),
  );
}

const familyOf = (address: string) => (isIPv6(address) ? "ipv6" : "ipv4");

/** The interface that has an address, or with `onLink` the one whose subnet contains it. */
export function interfaceFor(address: string, onLink = false): { name: string; prefix: number } | undefined {
  for (const own of ownAddresses()) {
    const prefix = Number(own.cidr?.split("/")[1] ?? 0);
    const list = new BlockList();
    if (onLink) list.addSubnet(own.address, prefix, familyOf(own.address));
    else list.addAddress(own.address, familyOf(own.address));
    // An address with a label is listed as eth0:1.
    if (list.check(address, familyOf(address))) return { name: own.name.replace(/:.*/, ""), prefix };
  }
  return undefined;
}

/** What a node listens for, and where. */
export function listenersOf({
  listen,
  smb,
  nfs,
  dav,
  console,
}: NodeConfig): [what: string, address: string][] {
  const listeners = {
    gRPC: listen.grpc,
    metrics: listen.http,
    SMB: smb?.listen,
    NFS: nfs?.listen,
    WebDAV: dav?.listen,
    "the console": console?.listen,
  };
  return Object.entries(listeners).filter((entry): entry is [string, string] => entry[1] !== undefined);
}

/** Throws unless the node could listen on all its ports now. `next`: how to choose others. */
export async function requirePorts(config: NodeConfig, next: string): Promise<void> {
  for (const [what, address] of listenersOf(config)) {
    const parsed = parseAddress(address);
    if (parsed === null) continue;
    const error = await new Promise<NodeJS.ErrnoException | null>((resolve) => {
      const server = createServer().once("error", resolve);
      server.listen(parsed, () => server.close(() => resolve(null)));
    });
    if (error === null) continue;
    if (error.code === "EADDRNOTAVAIL") {
      const own = ownAddresses().map((each) => each.address);
      throw unfit(`${parsed.host} is not an address of this host`, `use one of ${own.join(", ")}`);
    }
    if (error.code !== "EADDRINUSE")
      throw unfit(`cannot listen on ${address} for ${what}: ${error.code}`, next);
    throw unfit(`${address}, for ${what}, is in use`, `stop what listens there (ss -ltnp), or ${next}`);
  }
}
