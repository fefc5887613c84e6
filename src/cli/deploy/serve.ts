import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Document } from "yaml";
import { hashPassword, ntHash } from "../../auth/users/passwords.js";
import { checkConfig, type NodeConfig } from "../../node/config.js";
import { ownersOf } from "../../node/preflight/directory.js";
import { SERVE_DATA, serveAdvice } from "../../node/shares/serve-advice.js";
import { readYamlDocument } from "../../node/yaml-file.js";
import { isUnspecified, parseAddress } from "../../wire/address.js";
import { userStore } from "../commands/users-store.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import type { LocalNode, LocalShare } from "../local-cluster.js";
import { runningNodes } from "../local-directory.js";
import { inOurWords, nodeConfig } from "../node-config.js";
import { attachWatchdog, NodeProcess, READY_WITHIN_MS } from "../node-process.js";
import { quoted } from "../../wire/shell.js";
import { ClusterDirectory } from "./cluster-directory.js";
import { mountCommands } from "./mount-commands.js";
import { noteCluster, ownShares } from "./own-shares.js";
import { ADMIN, endpoint, NFS_FLAGS, type Plan, type PlannedHost, withFlags } from "./plan.js";
import { laterPlan, listensOnAll, NAME, newPlan, type ServeOptions } from "./serve-plan.js";
import { ownAddresses, requirePorts, unfit } from "./this-host.js";

export type { ServeOptions };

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
  await prepare(context, directory, { data, config: file }, share, options);
  const config = await nodeConfig(file);
  const node = { ...config.member, data, config: file };

  const watchdog = await attachWatchdog(context, node);
  const running = new NodeProcess(node, (line) => context.say(line), { [SERVE_DATA]: directory.path });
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

function hostIn(plan: Plan): PlannedHost {
  const host = plan.hosts.find(({ name }) => name === NAME);
  if (host !== undefined) return host;
  throw unfit(`${NAME} was removed from this cluster`, "choose another data directory with --data");
}

/** Writes the data directory, or brings it up to date. Nothing is written unless the node could start. */
async function prepare(
  context: CliContext,
  directory: ClusterDirectory,
  { data, config: file }: Pick<LocalNode, "data" | "config">,
  share: LocalShare,
  options: ServeOptions,
): Promise<void> {
  let plan = directory.exists ? directory.read() : newPlan(share, options);
  const before = hostIn(plan);
  if (!existsSync(file)) {
    const first = await withFlags(NFS_FLAGS, () => directory.check(plan, before));
    await requirePorts(first, "choose other ports with --base-port");
    if (!directory.exists) directory.create("--data");
    directory.save(plan);
    directory.writeBundle(plan, before, data);
  }
  const config = await nodeConfig(file);
  if ((await runningNodes([{ ...config.member, data, config: file }])).length > 0)
    throw unfit(
      `${config.shares.map(({ path }) => path).join(", ")} is being served already`,
      `stop it to add a directory or to change its address, or HOLDFAST_CONTEXT=${quoted(directory.contextFile)} holdfast status`,
    );
  const document = readYamlDocument(file, "remove it, and serve writes a new one");
  const unchanged = String(document);
  plan = await laterPlan({ path: directory.path, plan, config, document }, share, options);
  if (options.adopt) await adopt(document, share);
  const isChanged = String(document) !== unchanged;
  const next = isChanged
    ? await withFlags(NFS_FLAGS, () => inOurWords(async () => checkConfig(document.toJS(), dirname(file))))
    : config;
  await requirePorts(next, `change the port in ${file}`);
  const host = hostIn(plan);
  if (host.address !== before.address)
    context.say(`the address is now ${host.address}; it was ${before.address}`);
  // Each start renews the certificates.
  directory.save(plan);
  const others = listensOnAll(next) ? ownAddresses().filter((own) => !own.scopeid) : [];
  const names = [...others.map(({ address }) => address), ...(others.length > 0 ? ["localhost"] : [])];
  directory.certify({ ...plan, dnsNames: [...(plan.dnsNames ?? []), ...names] }, host);
  if (isChanged) writeFileSync(file, String(document));
  // The watchdog's socket is there before the node starts.
  mkdirSync(data, { recursive: true, mode: 0o700 });
}

/** Names the mark to replace, not `always`: a mount point without its storage must never become the share. */
async function adopt(document: Document, { name, path }: LocalShare): Promise<void> {
  const [owner] = await ownersOf(path);
  const { shares } = document.toJS() as { shares: LocalShare[] };
  if (owner !== undefined)
    document.setIn(["shares", shares.findIndex((each) => each.name === name), "adopt"], owner.id);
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
  { smb, nfs, dav, console, shares, member }: NodeConfig,
  user: string,
): string {
  const ca = join(directory.certs, "ca.crt");
  const reach = (listen = "") => {
    const { host, port } = parseAddress(listen) ?? { host: "", port: 0 };
    return isUnspecified(host) ? endpoint(parseAddress(member.grpc)?.host ?? host, port) : listen;
  };
  return [
    "",
    "On a client:",
    ...mountCommands(
      {
        smb: reach(smb?.listen),
        nfs: nfs && reach(nfs.listen),
        dav: `https://${reach(dav?.listen)}`,
        user: ADMIN,
        ca,
      },
      shares,
    ),
    "Here, in another terminal:",
    `  export HOLDFAST_CONTEXT=${quoted(directory.contextFile)}`,
    "  holdfast users passwd NAME",
    "",
    user,
    ...(console === undefined
      ? []
      : [`Console: https://${reach(console.listen)}/, with a certificate from ${ca}.`]),
    serveAdvice(directory.path),
    "Ctrl-C stops the server.",
  ].join("\n");
}
