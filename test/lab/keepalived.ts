import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { bundleFiles } from "../../src/cli/deploy/bundle.js";
import { completeKeepalived, KEEPALIVED_CONF } from "../../src/cli/deploy/keepalived.js";
import { VIRTUAL_IP } from "./addresses.js";
import type { Host } from "./host.js";
import { labPlan } from "./plan.js";

/** Starts keepalived with the file of the host's bundle, completed as `holdfast install` does. */
export function startKeepalived(host: Host, dataDirectory: string): void {
  const plan = labPlan({ hasVirtualIp: true });
  const planned = plan.hosts.find(({ address }) => address === host.address);
  const conf = planned && bundleFiles(plan, planned, dataDirectory).get(KEEPALIVED_CONF);
  if (conf === undefined) throw new Error(`${host.name} has no bundle`);
  const text = completeKeepalived(conf, () => ({ name: "eth0", prefix: 24 }));
  const file = "/run/keepalived.conf";
  writeFileSync(host.path(file), text, { mode: 0o644 });
  rmSync(host.logFile("keepalived"), { force: true });
  host.daemon("keepalived", ["keepalived", "--dont-fork", "--log-console", "--vrrp", "--use-file", file]);
}

/** keepalived asks once a second. Until each has seen its node ready, the virtual IP may move to the first that has. */
export function isSeenReady(host: Host): boolean {
  const log = readFileSync(host.logFile("keepalived"), "utf8");
  return log.match(/(?<=VRRP_Script\(ready\) )\w+/g)?.at(-1) === "succeeded";
}

export async function hasVirtualIp(host: Host): Promise<boolean> {
  return (await host.must(["ip", "-oneline", "address"])).includes(` ${VIRTUAL_IP}/`);
}
