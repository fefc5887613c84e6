import { existsSync, statSync } from "node:fs";
import { mkdtemp, open, readFile, rm, statfs } from "node:fs/promises";
import { lookup } from "node:dns/promises";
import { createServer } from "node:net";
import { dirname, join } from "node:path";
import { parseAddress } from "../../wire/address.js";
import { type ClockOffset, clockOffset, clockWarning } from "../../wire/clock-offset.js";
import type { NodeConfig } from "../config.js";
import { prepareDataDirectory } from "../data-directory.js";
import { checkFence, checkRemount } from "../configured-fence.js";
import { CLOCK_HEADER } from "../http-server.js";
import { domainSettings } from "../open-users.js";
import { checkDomain } from "./domain.js";
import { checkHostIds } from "./host-ids.js";
import { checkShares, type Finding } from "./share.js";

const SYNCS = 50;
const SYNC_BYTES = 4096;
/** Each change waits for one fsync: above these limits the cluster is slow, or considers its leader stalled. */
const SYNC_WARN_MS = 20;
const SYNC_FAIL_MS = 500;
const ASK_MS = 2_000;
/** The first request also connects, and any may be delayed. */
const CLOCK_READINGS = 3;
/** Older programs tell only the header `Date`, which has whole seconds and is cached for another. */
const DATE_LAG_MS = 2_000;
const OWN_CLOCK: ClockOffset = { leastMs: 0, mostMs: 0 };
const FREE_MIN = 1024 ** 3;
/** statfs magic numbers of network file systems: the data directory must be on a local disk. */
const NETWORK: Readonly<Record<number, string>> = {
  [0x6969]: "NFS",
  [0xff534d42]: "SMB",
  [0xfe534d42]: "SMB",
  [0x00c36400]: "CephFS",
  [0x01161970]: "GFS2",
};

/** Checks whether this host can run the configured node, before its first start or while it is stopped. */
export async function checkHost(config: NodeConfig): Promise<Finding[]> {
  const findings = [await dataDirectory(config)];
  for (const kind of ["grpc", "http"] as const) findings.push(await port(kind, config.listen[kind]));
  for (const kind of ["smb", "nfs", "dav", "console"] as const) {
    const address = config[kind]?.listen;
    if (address !== undefined) findings.push(await port(kind, address));
  }
  for (const member of config.cluster.members)
    if (member.name !== config.name) findings.push(await peer(member));
  findings.push(...(await checkShares(config)));
  return [
    ...findings,
    ...(await checkDomain(domainSettings(config))),
    ...(await checkHostIds(config)),
    ...(await checkFence(config)),
    ...(await checkRemount(config)),
  ];
}

const found = (check: string, result: Finding["result"], text: string): Finding => ({ check, result, text });

async function dataDirectory({ data }: NodeConfig): Promise<Finding> {
  const check = "data directory";
  try {
    prepareDataDirectory(data);
  } catch (error) {
    return found(check, "fail", (error as Error).message);
  }
  const { type, bavail, bsize } = await statfs(data);
  const network = NETWORK[type >>> 0];
  if (network !== undefined)
    return found(check, "fail", `${data} is on ${network}: it must be on a local disk`);
  const slowest = await syncMs(data);
  const text = `${data}: fsync takes ${slowest.toFixed(1)} ms (p98 of ${SYNCS})`;
  if (slowest > SYNC_FAIL_MS) return found(check, "fail", `${text}: use another disk`);
  if (slowest > SYNC_WARN_MS) return found(check, "warn", `${text}: every change waits that long`);
  if (bavail * bsize < FREE_MIN) return found(check, "warn", `${text}; less than 1 GiB is free`);
  return found(check, "ok", text);
}

/** Appends and calls fsync as the write-ahead log does. */
async function syncMs(directory: string): Promise<number> {
  const work = await mkdtemp(join(directory, "sync-"));
  const file = await open(join(work, "log"), "w");
  const took: number[] = [];
  try {
    for (let i = 0; i < SYNCS; i++) {
      await file.write(Buffer.alloc(SYNC_BYTES, i));
      const began = performance.now();
      await file.datasync();
      took.push(performance.now() - began);
    }
  } finally {
    await file.close();
    await rm(work, { recursive: true });
  }
  return took.sort((a, b) => b - a)[1] ?? 0;
}

async function port(kind: string, address: string): Promise<Finding> {
  const { host, port: number } = parseAddress(address) ?? { host: "", port: 0 };
  const error = await new Promise<NodeJS.ErrnoException | null>((resolve) => {
    const server = createServer();
    server.once("error", resolve);
    server.listen({ host, port: number }, () => server.close(() => resolve(null)));
  });
  const check = `port for ${kind}`;
  if (error === null) return found(check, "ok", `${address} is free`);
  if (error.code === "EADDRINUSE")
    return found(check, "fail", `${address} is in use: is the node already running?`);
  if (error.code === "EADDRNOTAVAIL")
    return found(check, "fail", `${address} is not an address of this host`);
  // The service may have the capability that this command lacks.
  if (error.code === "EACCES")
    return found(check, "warn", `${address} was not tested: the node needs CAP_NET_BIND_SERVICE for it`);
  return found(check, "fail", `${address}: ${error.message}`);
}

/** A peer may not be running yet. If it is, the clocks are compared: certificates and file times depend on them. */
async function peer({ name, http }: NodeConfig["cluster"]["members"][number]): Promise<Finding> {
  const check = `member ${name}`;
  const host = parseAddress(http)?.host ?? "";
  try {
    await lookup(host);
  } catch {
    return found(check, "fail", `${host} cannot be resolved: check DNS or /etc/hosts`);
  }
  try {
    const warning = clockWarning(await clockAt(http), OWN_CLOCK, "this host");
    if (warning !== null) return found(check, "warn", warning);
    return found(check, "ok", `responds at ${http}; the clocks agree`);
  } catch {
    return found(check, "ok", `does not respond at ${http}: expected if it is not running yet`);
  }
}

async function clockAt(http: string): Promise<ClockOffset> {
  let [leastMs, mostMs] = [-Infinity, Infinity];
  for (let i = 0; i < CLOCK_READINGS; i++) {
    const beforeMs = Date.now();
    const response = await fetch(`http://${http}/livez`, { signal: AbortSignal.timeout(ASK_MS) });
    const [afterMs, exact] = [Date.now(), response.headers.get(CLOCK_HEADER)];
    await response.arrayBuffer();
    const itsMs = exact === null ? Date.parse(response.headers.get("date") ?? "") : Number(exact);
    if (Number.isNaN(itsMs)) break;
    const read = clockOffset(beforeMs, itsMs, afterMs, exact === null ? DATE_LAG_MS : undefined);
    [leastMs, mostMs] = [Math.max(leastMs, read.leastMs), Math.min(mostMs, read.mostMs)];
  }
  return { leastMs, mostMs };
}

/** The owner of a file, by name, if this process is root and the owner is another user; else null. */
export async function otherOwner(path: string): Promise<string | null> {
  let at = path;
  while (!existsSync(at)) at = dirname(at);
  const { uid } = statSync(at);
  if (process.getuid?.() !== 0 || uid === 0) return null;
  const users = await readFile("/etc/passwd", "utf8").catch(() => "");
  const line = users.split("\n").find((each) => each.split(":")[2] === String(uid));
  return line?.split(":")[0] ?? String(uid);
}
