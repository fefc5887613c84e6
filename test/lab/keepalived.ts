import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { bundleFiles } from "../../src/cli/deploy/bundle.js";
import { completeKeepalived, KEEPALIVED_CONF } from "../../src/cli/deploy/keepalived.js";
import { checkPlan, STANDARD_PORTS } from "../../src/cli/deploy/plan.js";
import { ADDRESSES, NODE_NAMES, VIRTUAL_IP } from "./addresses.js";
import type { Host } from "./host.js";

/** What `holdfast init --vip` plans for the lab's hosts. Storage and settings do not reach keepalived. */
const PLAN = checkPlan(
  {
    name: "lab",
    hosts: NODE_NAMES.map((name, i) => ({ name, address: ADDRESSES[name], raftId: i + 1 })),
    lastRaftId: NODE_NAMES.length,
    virtualIp: VIRTUAL_IP,
    vrrp: {},
    ports: STANDARD_PORTS,
    storage: "other",
    mount: "/srv/holdfast",
    uid: 0,
    settings: {},
  },
  "correct the lab's plan",
);

/** Starts keepalived with the file of the host's bundle, completed as `holdfast install` does. */
export function startKeepalived(host: Host, dataDirectory: string): void {
  const planned = PLAN.hosts.find(({ address }) => address === host.address);
  const conf = planned && bundleFiles(PLAN, planned, dataDirectory).get(KEEPALIVED_CONF);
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
