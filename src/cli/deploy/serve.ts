import { randomBytes } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { basename, join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseDocument } from "yaml";
import { hashPassword, ntHash } from "../../auth/users/passwords.js";
import type { NodeConfig } from "../../node/config.js";
import { ownersOf } from "../../node/preflight/directory.js";
import { userStore } from "../commands/users-store.js";
import { type CliContext, usageError } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { CONSOLE_OFFSET, DAV_OFFSET, HTTP_OFFSET, type LocalShare, SMB_OFFSET } from "../local-cluster.js";
import { runningNodes } from "../local-folder.js";
import { nodeConfig } from "../node-config.js";
import { accompany, NodeProcess, READY_WITHIN_MS } from "../node-process.js";
import { ClusterDirectory } from "./cluster-directory.js";
import { mountCommands, quoted } from "./mount-commands.js";
import { noteCluster, ownShares } from "./own-shares.js";
import { ADMIN, checkPlan, type Plan, STANDARD_PORTS } from "./plan.js";
import { ownAddresses, requirePorts, unfit } from "./this-host.js";

/** Options of `holdfast serve`. */
export interface ServeOptions {
  readonly data?: string;
  readonly address?: string;
  readonly basePort?: number;
  readonly adopt?: boolean;
}

const NAME = "n1";
const PASSWORD_FILE = "first-password";
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** `holdfast serve`: a cluster of one node in the foreground. Its data directory is a cluster directory, so `add-host` grows it. */
export async function serve(context: CliContext, word: string, options: ServeOptions): Promise<number> {
  const state = process.env["XDG_STATE_HOME"] || join(homedir(), ".local", "state");
  const label = /^([^/=]+)=/.exec(word)?.[1] ?? basename(resolve(word));
  const directory = new ClusterDirectory(options.data ?? join(state, "holdfast", label));
  const data = join(directory.path, "data");
  const file = join(directory.bundleOf({ name: NAME }), "node.yaml");
  const [share] = await ownShares(context, [word], {
    data: directory.path,
    nodeData: data,
    adopt: options.adopt,
  });
  if (share === undefined) throw new Error("invariant: one argument makes one share");
  const plan = directory.exists ? formerPlan(directory, share, options) : newPlan(share, options);
  const host = plan.hosts.find(({ name }) => name === NAME);
  if (host === undefined)
    throw unfit(`${NAME} was removed from this cluster`, "choose another data directory with --data");
  const config = existsSync(file) ? await nodeConfig(file) : await directory.check(plan, host);
  const node = { ...config.member, data, config: file };
  if ((await runningNodes([node])).length > 0)
    throw unfit(
      `${share.path} is being served already`,
      `HOLDFAST_CONTEXT=${quoted(directory.contextFile)} holdfast status`,
    );
  await requirePorts(
    config,
    directory.exists ? `change the port in ${file}` : "choose other ports with --base-port",
  );
  if (!directory.exists) directory.create("--data");
  // Each start renews the certificates. The configuration is the user's to edit.
  directory.save(plan);
  if (existsSync(file)) directory.certify(plan, host);
  else directory.writeBundle(plan, host, data);
  if (options.adopt) await adopt(file, share);

  const watchdog = await accompany(context, node);
  const running = new NodeProcess(node, (line) => context.say(line));
  let isStopping = false;
  const stop = () => {
    if (isStopping) running.kill("SIGKILL");
    else void running.stop();
    isStopping = true;
  };
  for (const signal of SIGNALS) process.on(signal, stop);
  try {
    // Once it has grown, the cluster may be waiting for its other hosts.
    while (running.alive && !(await running.untilReady()))
      if (running.alive)
        context.say(
          `not serving yet. Next: HOLDFAST_CONTEXT=${quoted(directory.contextFile)} holdfast status`,
        );
    if (running.alive) {
      const cluster = directory.connect(context);
      await noteCluster(cluster, data);
      context.out(welcome(directory, config, await firstUser(cluster, join(directory.path, PASSWORD_FILE))));
    }
  } catch (error) {
    if (!isStopping) {
      await running.stop();
      throw error;
    }
  } finally {
    await running.ended;
    watchdog?.close();
    for (const signal of SIGNALS) process.removeListener(signal, stop);
  }
  return (await running.ended).code ?? (isStopping ? EXIT.ok : EXIT.failure);
}

function newPlan(share: LocalShare, options: ServeOptions): Plan {
  const address =
    options.address ?? ownAddresses().find((own) => !own.internal && own.family === "IPv4")?.address;
  if (address === undefined)
    throw unfit("this host has no IPv4 address beyond loopback", "name one with --address");
  const uid = process.getuid?.() ?? 0;
  const base = options.basePort ?? STANDARD_PORTS.grpc;
  const high = {
    grpc: base,
    http: base + HTTP_OFFSET,
    smb: base + SMB_OFFSET,
    dav: base + DAV_OFFSET,
    console: base + CONSOLE_OFFSET,
  };
  const plan = {
    name: `serve-${randomBytes(3).toString("hex")}`,
    hosts: [{ name: NAME, address, raftId: 1 }],
    lastRaftId: 1,
    storage: "other",
    mount: share.path,
    uid,
    ports: uid === 0 && options.basePort === undefined ? STANDARD_PORTS : high,
    settings: { shares: [share] },
  };
  return checkPlan(plan, "holdfast serve --help");
}

/** The cluster has stored its share and its addresses, so a later start cannot choose others. */
function formerPlan(
  directory: ClusterDirectory,
  share: LocalShare,
  { address, basePort }: ServeOptions,
): Plan {
  const plan = directory.read();
  const [former] = (plan.settings["shares"] ?? []) as LocalShare[];
  const own = plan.hosts.find(({ name }) => name === NAME)?.address;
  const isSame = former?.name === share.name && former.path === share.path;
  if (isSame && (address ?? own) === own && (basePort ?? plan.ports.grpc) === plan.ports.grpc) return plan;
  throw usageError(
    `${directory.path} serves ${former?.name}=${former?.path} with --address ${own} --base-port ${plan.ports.grpc}`,
    "start it like that, or choose another data directory with --data",
  );
}

/** Names the mark to replace, not `always`: a mount point without its storage must never become the share. */
async function adopt(file: string, { path }: LocalShare): Promise<void> {
  const [owner] = await ownersOf(path);
  if (owner === undefined) return;
  const document = parseDocument(readFileSync(file, "utf8"));
  document.setIn(["shares", 0, "adopt"], owner.id);
  writeFileSync(file, String(document));
}

/** Gives a cluster without users its first. Returns what to tell the user. */
async function firstUser(cluster: CliContext, passwordFile: string): Promise<string> {
  const store = userStore(cluster, undefined);
  const password = randomBytes(12).toString("base64url");
  // A new cluster keeps users only once it has raised its version.
  for (const endMs = Date.now() + READY_WITHIN_MS, salt = randomBytes(16); ; await sleep(200))
    try {
      if ((await store.list()).length > 0) return `The first password of ${ADMIN} is in ${passwordFile}.`;
      writeFileSync(passwordFile, `${password}\n`, { mode: 0o600 });
      await store.setPassword({ name: ADMIN }, ntHash(password), await hashPassword(password, salt));
      return `User ${ADMIN}, password ${password} (also in ${passwordFile}).`;
    } catch (error) {
      if (Date.now() > endMs) throw error;
    }
}

function welcome(
  directory: ClusterDirectory,
  { smb, dav, console, shares }: NodeConfig,
  user: string,
): string {
  const ca = join(directory.certs, "ca.crt");
  return [
    "",
    "On a client:",
    ...mountCommands({ smb: smb?.listen ?? "", dav: `https://${dav?.listen}`, user: ADMIN, ca }, shares),
    "Here, in another terminal:",
    `  export HOLDFAST_CONTEXT=${quoted(directory.contextFile)}`,
    "  holdfast users passwd NAME",
    "",
    user,
    ...(console === undefined ? [] : [`Console: https://${console.listen}/, with a certificate from ${ca}.`]),
    "Ctrl-C stops the server.",
  ].join("\n");
}
