import { existsSync } from "node:fs";
import { askAny } from "../../admin/ask.js";
import { collectStatus } from "../../admin/status.js";
import { unknownName } from "../../wire/ambiguous.js";
import { parseAddress } from "../../wire/address.js";
import { quoted } from "../../wire/shell.js";
import { addMember, removeMembers } from "../commands/change-members.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { ClusterDirectory } from "./cluster-directory.js";
import { hostOf } from "./host-names.js";
import { identify, type IdentityOptions } from "./identity.js";
import { isUnicast } from "./keepalived.js";
import { checkPlan, endpoint, withFlags, virtualAddresses } from "./plan.js";
import { unfit } from "./this-host.js";

/** Options of `holdfast add-host`. */
export interface AddHostOptions extends Pick<IdentityOptions, "ignoreMember"> {
  readonly dir?: string;
  readonly clientAddress?: string;
  readonly replace?: string;
}

/** `holdfast add-host`: adds a learner and writes its bundle. Its `install` promotes it. May be repeated if it broke off. */
export async function addHost(given: CliContext, word: string, options: AddHostOptions): Promise<number> {
  const directory = ClusterDirectory.find(options.dir);
  const before = directory.read();
  const wanted = await hostOf(word, 0, "host");
  const all = directory.connect(given);
  const running = (await collectStatus(all)).filter(({ error }) => error === null);
  const ignoreMember = [wanted.name, options.replace ?? "", ...(options.ignoreMember ?? [])];
  const { uid } = await identify(all, directory, before, running, { ignoreMember });
  // Each step would wait for a dead host.
  const endpoints = running.length > 0 ? running.map(({ address }) => address) : all.endpoints;
  const context = { ...all, endpoints, out() {} };
  const { members } = await askAny(context, "ListMembers", {});
  const grpc = endpoint(wanted.address, before.ports.grpc);
  // A learner that the plan has may have run, and its id cannot go to a new disk.
  const isReplaced = (raftId: number) =>
    options.replace === wanted.name && before.hosts.some((each) => each.raftId === raftId);
  const added = members.find(
    (each) =>
      each.name === wanted.name && each.grpcAddress === grpc && each.learner && !isReplaced(each.raftId),
  );
  const old = members.find((each) => each !== added && each.name === options.replace);
  const isKnown = old ?? added ?? before.hosts.find(({ name }) => name === options.replace);
  if (options.replace !== undefined && isKnown === undefined)
    throw unknownName(
      "member",
      options.replace,
      members.map(({ name }) => name),
    );
  const staying = members.filter((each) => each !== old && each !== added);
  const twin = staying.find((each) => each.name === wanted.name || each.grpcAddress === grpc);
  if (twin !== undefined)
    throw unfit(
      `${twin.name} is a member already, at ${twin.grpcAddress}`,
      `to replace it, add --replace ${twin.name}`,
    );
  if (old && running.some(({ node }) => node === old.name))
    throw unfit(
      `${old.name} is running`,
      "stop it first, which moves its clients: systemctl disable --now holdfast",
    );

  const lastRaftId = Math.max(before.lastRaftId, ...members.map(({ raftId }) => raftId));
  const { clientAddress } = options;
  const host = {
    ...wanted,
    ...(clientAddress !== undefined && { clientAddress }),
    raftId: added?.raftId ?? lastRaftId + 1,
    join: true,
  };
  // The cluster knows who is a member; the plan may have missed `holdfast members`.
  const others = staying.map(({ name, raftId, grpcAddress }) => {
    const address = parseAddress(grpcAddress)?.host;
    // After `members replace` the host's configuration has the old id, and `install` rejects a bundle with another.
    const planned =
      before.hosts.find((each) => each.raftId === raftId) ??
      before.hosts.find((each) => each.name === name && each.address === address && each.raftId < raftId);
    return { ...(planned ?? { join: true, raftId }), name, address };
  });
  const raw = { ...before, hosts: [...others, host], lastRaftId: Math.max(lastRaftId, host.raftId) };
  const plan = await withFlags([[/^hosts: [^:]*: (\w+)/, "the host's $1"]], () =>
    checkPlan(raw, "holdfast add-host --help"),
  );
  await directory.check(plan, host);
  // It may throw, so before the cluster changes.
  directory.carriedFiles(plan);
  if (uid !== "") directory.remember(uid);
  if (old) await removeMembers(context, [old.name], false);
  if (!added)
    await addMember(context, host.name, {
      id: host.raftId,
      grpc,
      http: endpoint(host.address, plan.ports.http),
    });
  directory.save(plan);
  const peers = plan.hosts
    .slice(0, -1)
    .filter((each) => isUnicast(plan) && existsSync(directory.bundleOf(each)));
  const warnings = [
    ...directory.writeBundle(plan, host),
    ...peers.flatMap((each) => directory.writePeers(plan, each)),
  ];
  for (const warning of warnings) given.say(warning);
  if (plan.hosts.length === 2)
    given.say("warning: with two hosts, the failure of either stops the cluster. Add a third");
  given.out(
    [
      `${old ? `${old.name} is removed, and ` : ""}${host.name} is a member without a vote.`,
      peers.length === 0
        ? "Install it:"
        : `Install it. The other hosts first get their new VRRP peer, or ${host.name} takes the virtual IP too; that restarts no node:`,
      `  holdfast deploy${options.dir === undefined ? "" : ` --dir ${quoted(options.dir)}`}${peers.length === 0 ? ` --host ${host.name}` : ""}`,
      ...(virtualAddresses(plan).length > 1
        ? ["Then give it virtual IPs:", "  holdfast addresses balance"]
        : []),
    ].join("\n"),
  );
  return EXIT.ok;
}
