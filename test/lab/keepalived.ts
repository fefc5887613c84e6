import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { PORTS, VIRTUAL_IP } from "./addresses.js";
import type { Host } from "./host.js";
import { CHECKOUT } from "./network.js";

/** Starts keepalived with deploy/keepalived.conf, in which only the four lines meant for that are set. */
export function startKeepalived(host: Host, dataDirectory: string): void {
  const settings = {
    HEALTH: `${host.address}:${PORTS.http}`,
    DATA: dataDirectory,
    ADDRESS: `${VIRTUAL_IP}/24`,
    INTERFACE: "eth0",
  };
  let text = readFileSync(join(CHECKOUT, "deploy", "keepalived.conf"), "utf8");
  for (const [name, value] of Object.entries(settings)) {
    const line = new RegExp(`^\\$${name}=.*$`, "m");
    if (!line.test(text)) throw new Error(`deploy/keepalived.conf has no line for ${name}`);
    text = text.replace(line, () => `$${name}=${value}`);
  }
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
