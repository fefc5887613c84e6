/** What `install` does for `fence.ceph`. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { CEPH_CAPS, CEPH_MARK_DOWN_CAPS, type CephSettings } from "../../fence/ceph-cli.js";
import { MONITOR_MAP } from "../../fence/ceph-layout.js";
import { quoted } from "../../wire/shell.js";
import { FENCE_CONF, FENCE_KEYRING, MONITORS } from "./bundle.js";
import { type Account, asUser, type Change, put } from "./changes.js";
import { attempt, run, unfit } from "./this-host.js";

const STANDARD_CONF = "/etc/ceph/ceph.conf";
const MICROCEPH = "/var/snap/microceph/current/conf";

const isMicroCeph = () => !existsSync(STANDARD_CONF) && existsSync(`${MICROCEPH}/ceph.conf`);

/** The arguments of `ceph` that create the fence's key. */
export function keyCreation({ user, markDown }: CephSettings): string[] {
  return ["auth", "get-or-create", `client.${user}`, ...(markDown ? CEPH_MARK_DOWN_CAPS : CEPH_CAPS)];
}

/** The command that creates the fence's key, for a shell. */
export const keyCommand = (settings: CephSettings): string =>
  ["ceph", ...keyCreation(settings)].map(quoted).join(" ");

/** `ceph` as root runs it here. The fence's own ceph.conf is made from the host's, so it is never the source. */
export function adminCeph({ conf }: CephSettings): string[] {
  const ceph = ["ceph", "--connect-timeout=60"];
  if (conf !== undefined && conf !== FENCE_CONF) return [...ceph, `--conf=${conf}`];
  return isMicroCeph()
    ? [...ceph, `--conf=${MICROCEPH}/ceph.conf`, `--keyring=${MICROCEPH}/ceph.keyring`]
    : ceph;
}

/** The fence's keyring, if the bundle or the host has it already. */
function presentKeyring({ keyring }: CephSettings, bundle: string): string | undefined {
  return [join(bundle, FENCE_KEYRING), keyring].find((path) => path !== undefined && existsSync(path));
}

/** The output of a command that only reads. It takes the fence's key where there is one, since not every host has the admin's. */
export function askCeph(settings: CephSettings, bundle: string, ...words: string[]): string {
  const keyring = presentKeyring(settings, bundle);
  const isAdmin = keyring === undefined && settings.keyring !== undefined;
  const key = isAdmin ? [] : [`--id=${settings.user}`, ...(keyring ? [`--keyring=${keyring}`] : [])];
  const { ok, stdout, why } = attempt([...adminCeph(settings), ...key, ...words]);
  if (ok) return stdout;
  throw unfit(
    `ceph ${words.join(" ")} failed (${why})`,
    `install ceph-common here, and check ${STANDARD_CONF} and the key of client.${isAdmin ? "admin" : settings.user}`,
  );
}

/** The key with which the fence evicts, unless the bundle or the host has it. */
export function cephKey(settings: CephSettings, bundle: string, account: Account): Change[] {
  const { user, keyring, conf } = settings;
  if (keyring === undefined || presentKeyring(settings, bundle) !== undefined) return [];
  const ceph = adminCeph(settings);
  const { ok, why } = attempt([...ceph, "auth", "get", "client.admin"], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  if (!ok)
    throw unfit(
      `the fence needs a Ceph key, and this host cannot create one (${why})`,
      `install ceph-common here; if this host has no admin key, put the output of ${keyCommand(settings)} into the bundle as ${FENCE_KEYRING}`,
    );
  if (conf === undefined) requireStandardConf(account);
  const apply = () => {
    // get-or-create fails for a key with other caps, such as one of an earlier release.
    const present = attempt([...ceph, "auth", "get", `client.${user}`]);
    put(keyring, present.ok ? present.stdout : run([...ceph, ...keyCreation(settings)]), 0o600, account);
  };
  return [{ text: `get or create the Ceph key client.${user}, as ${keyring}`, apply }];
}

/** Proxmox VE lets only root and its web server read that file, and MicroCeph keeps it elsewhere. */
function requireStandardConf(account: Account): void {
  const isClosed = existsSync(STANDARD_CONF) && !attempt(asUser(account, ["cat", STANDARD_CONF])).ok;
  if (isClosed || isMicroCeph())
    throw unfit(
      `${account.name} cannot read ${STANDARD_CONF}, so the fence needs a configuration of its own`,
      `set settings.fence.ceph.conf to ${FENCE_CONF} in cluster.yaml and run holdfast init --refresh; install then writes that file`,
    );
}

/** The files that name Ceph's present monitors. They hold no secret. */
export function monitorFiles(settings: CephSettings, bundle: string): [path: string, content: string][] {
  const ask = (...words: string[]) => askCeph(settings, bundle, ...words);
  const files: [string, string][] = [];
  if (settings.conf === FENCE_CONF) files.push([FENCE_CONF, ask("config", "generate-minimal-conf")]);
  if (settings.markDown) {
    const endpoints = MONITOR_MAP.parse(JSON.parse(ask("mon", "dump", "--format=json"))).flat();
    files.push([MONITORS, `${endpoints.join("\n")}\n`]);
  }
  return files;
}
