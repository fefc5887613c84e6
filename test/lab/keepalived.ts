import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { bundleFiles } from "../../src/cli/deploy/bundle.js";
import { completeKeepalived, KEEPALIVED_CONF } from "../../src/cli/deploy/keepalived.js";
import { CLIENT_VIRTUAL_IPS, forClients, VIRTUAL_IP, VIRTUAL_IPS } from "./addresses.js";
import type { Host } from "./host.js";
import { labPlan } from "./plan.js";

const FILE = "/run/keepalived.conf";

/** Writes the file of the host's bundle, completed as `holdfast install` does. */
function configure(host: Host, dataDirectory: string, virtualIps: string[]): void {
  const plan = labPlan({ hasVirtualIp: true, virtualIps });
  const planned = plan.hosts.find(({ address }) => address === host.address);
  const conf = planned && bundleFiles(plan, planned, dataDirectory).get(KEEPALIVED_CONF);
  if (conf === undefined) throw new Error(`${host.name} has no bundle`);
  const text = completeKeepalived(conf, (address) => ({
    name: address === forClients(address) ? "eth1" : "eth0",
    prefix: 24,
  }));
  writeFileSync(host.path(FILE), text, { mode: 0o644 });
}

export async function reloadKeepalived(
  host: Host,
  dataDirectory: string,
  virtualIps: string[],
): Promise<void> {
  configure(host, dataDirectory, virtualIps);
  await host.must(["bash", "-c", "kill -HUP $(</run/keepalived.pid)"]);
}

export function startKeepalived(host: Host, dataDirectory: string, virtualIps = [VIRTUAL_IP]): void {
  configure(host, dataDirectory, virtualIps);
  rmSync(host.logFile("keepalived"), { force: true });
  host.daemon("keepalived", ["keepalived", "--dont-fork", "--log-console", "--vrrp", "--use-file", FILE]);
}

/** keepalived asks once a second. Until each has seen its node ready, the virtual IP may move to the first that has. */
export function isSeenReady(host: Host): boolean {
  const log = readFileSync(host.logFile("keepalived"), "utf8");
  return log.match(/(?<=VRRP_Script\(ready\) )\w+/g)?.at(-1) === "succeeded";
}

export async function hasVirtualIp(host: Host): Promise<boolean> {
  return (await virtualIpsOf(host)).some((address) => [VIRTUAL_IP, forClients(VIRTUAL_IP)].includes(address));
}

export async function virtualIpsOf(host: Host): Promise<string[]> {
  const listed = await host.must(["ip", "-oneline", "address"]);
  return [...VIRTUAL_IPS, ...CLIENT_VIRTUAL_IPS].filter((address) => listed.includes(` ${address}/`));
}
