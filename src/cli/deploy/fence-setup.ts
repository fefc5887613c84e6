import { existsSync } from "node:fs";
import { join } from "node:path";
import type { NodeConfig } from "../../node/config.js";
import { FENCE_KEYRING } from "./bundle.js";
import { type Account, type Change, put } from "./changes.js";
import { attempt, run, unfit } from "./this-host.js";

/** The key with which the fence evicts, unless the bundle or the host has it. The caps are those of docs/fencing.md. */
export function fenceSetup(path: string, config: NodeConfig, account: Account): Change[] {
  const { user, keyring, conf } = config.fence.ceph ?? {};
  if (keyring === undefined || existsSync(keyring) || existsSync(join(path, FENCE_KEYRING))) return [];
  const ceph = ["ceph", "--connect-timeout=60", ...(conf === undefined ? [] : [`--conf=${conf}`])];
  const { ok, why } = attempt([...ceph, "auth", "get", "client.admin"], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  if (!ok)
    throw unfit(
      `the fence needs a Ceph key, and this host cannot create one (${why})`,
      `install ceph-common here; if this host has no admin key, put the output of "ceph auth get-or-create client.${user} mon 'allow r' mds 'allow *'" into the bundle as ${FENCE_KEYRING}`,
    );
  const command = [...ceph, "auth", "get-or-create", `client.${user}`, "mon", "allow r", "mds", "allow *"];
  return [
    {
      text: `get or create the Ceph key client.${user}, as ${keyring}`,
      apply: () => put(keyring, run(command), 0o600, account),
    },
  ];
}
