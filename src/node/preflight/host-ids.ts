import { readFile } from "node:fs/promises";
import { LOOKUP_TIMEOUT_MS } from "../../auth/host/name-service.js";
import { runProgram } from "../../fence/program.js";
import type { NodeConfig } from "../config.js";
import type { Finding } from "./share.js";

/** These give out ids in the order in which each host meets users or domains. */
const ALLOCATING_BACKENDS = ["tdb", "tdb2", "autorid"];

/** Whether this host's name service can give domain users the same ids as the other hosts'. */
export async function checkHostIds({ hostIds, domain }: NodeConfig): Promise<Finding[]> {
  if (!hostIds || domain === undefined) return [];
  const found = (result: Finding["result"], text: string) => [{ check: "name service", result, text }];
  const nsswitch = await readFile("/etc/nsswitch.conf", "utf8").catch(() => "");
  const uses = (service: string) =>
    ["passwd", "group"].every((database) =>
      new RegExp(`^${database}:[^#\\n]*\\b${service}\\b`, "m").test(nsswitch),
    );
  if (!uses("winbind"))
    return uses("sss")
      ? found("ok", "SSSD provides users and groups")
      : found(
          "warn",
          "/etc/nsswitch.conf has neither winbind nor sss for passwd and group: see docs/operating/domain.md",
        );
  const backend = (await backendOf(domain.name)) || (await backendOf("*"));
  if (backend === "")
    return found("warn", "testparm cannot read smb.conf, so winbind's idmap backend is not verified");
  if (!ALLOCATING_BACKENDS.includes(backend))
    return found("ok", `winbind maps ${domain.name} with the backend ${backend}`);
  return found(
    "fail",
    `winbind's backend ${backend} gives a user different uids on different hosts: set "idmap config ${domain.name} : backend" to rid or ad in smb.conf`,
  );
}

async function backendOf(domain: string): Promise<string> {
  const command = ["testparm", "-s", `--parameter-name=idmap config ${domain} : backend`];
  return (await runProgram(command, LOOKUP_TIMEOUT_MS)).stdout.trim().toLowerCase();
}
